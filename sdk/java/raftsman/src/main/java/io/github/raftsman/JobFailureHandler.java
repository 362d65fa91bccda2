package io.github.raftsman;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a method as the {@link FailureHandler} of one or more job kinds. It can take a {@link RunFailure} and the
 * parameters of a {@link JobRunnerItem} method.
 *
 * <p>The handler's own kind is the job's kind followed by {@code .failed}. It becomes the default of
 * {@link Job#failureHandler} wherever the defaults of {@link JobRunnerItem} apply.
 */
@Documented
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
public @interface JobFailureHandler {
    /** The end of a handler's kind. */
    String SUFFIX = ".failed";

    /**
     * Returns the job kinds whose failures the method handles.
     *
     * @return at least one kind
     */
    String[] value();
}
