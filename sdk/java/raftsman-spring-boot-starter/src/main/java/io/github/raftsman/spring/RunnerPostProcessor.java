package io.github.raftsman.spring;

import io.github.raftsman.JobContext;
import io.github.raftsman.JobFailureHandler;
import io.github.raftsman.JobMethod;
import io.github.raftsman.JobParkedError;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.JobStoppedError;
import io.github.raftsman.internal.ExecutionDetails;
import java.lang.reflect.Array;
import java.lang.reflect.Method;
import java.util.List;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.scope.ScopedObject;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.Pointcuts;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.ClassUtils;

/**
 * Adds an innermost interceptor to proxied runner methods, which turns parking into a normal return. Otherwise
 * observations would record an error, and a transaction would roll back work that a checkpoint records as done. The
 * TaskTracker knows that the run is parked, and ignores the returned value.
 *
 * <p>The interceptor also rolls back the transaction of a stopped runner, whose run will repeat the work. If the
 * execution has stored a checkpoint, a {@link JobStoppedError} becomes a normal return too, which cannot succeed.
 *
 * <p>This class has no order, so it runs after the post-processors that create proxies. It creates none itself.
 */
final class RunnerPostProcessor implements BeanPostProcessor {
    /** The job whose runner method the thread is in. */
    private static final ThreadLocal<JobContext> ENTERED = new ThreadLocal<>();

    private static final boolean HAS_TRANSACTIONS = ClassUtils.isPresent(
            "org.springframework.transaction.TransactionStatus", RunnerPostProcessor.class.getClassLoader());

    private static final Advisor ADVISOR = new DefaultPointcutAdvisor(
            Pointcuts.union(
                    new AnnotationMatchingPointcut(null, JobRunnerItem.class, true),
                    new AnnotationMatchingPointcut(null, JobFailureHandler.class, true)),
            (MethodInterceptor) RunnerPostProcessor::invoke);

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        Object innermost = bean;
        while (AopProxyUtils.getSingletonTarget(innermost) instanceof Advised inner) {
            innermost = inner;
        }
        // The targets of a scoped proxy are beans of their own.
        if (innermost instanceof Advised proxy
                && !(proxy instanceof ScopedObject)
                && !proxy.isFrozen()
                && proxy.indexOf(ADVISOR) < 0
                && AopUtils.canApply(ADVISOR, AopUtils.getTargetClass(proxy))) {
            proxy.addAdvisor(ADVISOR);
        }
        return bean;
    }

    /** If job code calls a runner method, the error must unwind that code too. */
    private static Object invoke(MethodInvocation call) throws Throwable {
        JobContext job = JobContext.current();
        if (job == null || ENTERED.get() != null) {
            return call.proceed();
        }
        ENTERED.set(job);
        try {
            return call.proceed();
        } catch (JobParkedError | JobStoppedError | Exception thrown) {
            // A future or a reflective call wraps the error, and the runner may wrap that checked exception again.
            Throwable cause = NestedExceptionUtils.getMostSpecificCause(thrown);
            boolean mustCommit =
                    cause instanceof JobParkedError || (cause instanceof JobStoppedError && hasStoredWork(job));
            if (!isRunnerOf(job, call)) {
                throw thrown;
            }
            if (!mustCommit) {
                rollBackIfStopped(job, call, thrown);
                throw thrown;
            }
            Class<?> type = call.getMethod().getReturnType();
            // A proxy rejects null for a primitive type, and a new array holds the type's default value.
            return type == void.class ? null : Array.get(Array.newInstance(type, 1), 0);
        } finally {
            ENTERED.remove();
        }
    }

    /** A checkpoint makes the next execution skip the work before it, so that work must not be rolled back. */
    private static void rollBackIfStopped(JobContext job, MethodInvocation call, Throwable thrown) {
        if (HAS_TRANSACTIONS && !hasStoredWork(job) && job.isCancelled()) {
            Object target = call.getThis();
            StopRollback.mark(call.getMethod(), target == null ? null : target.getClass(), thrown);
        }
    }

    private static boolean hasStoredWork(JobContext job) {
        return job instanceof ExecutionDetails details && details.hasStoredWork();
    }

    private static boolean isRunnerOf(JobContext job, MethodInvocation call) {
        Object target = call.getThis();
        Method method = AopUtils.getMostSpecificMethod(call.getMethod(), target == null ? null : target.getClass());
        JobFailureHandler handler = AnnotatedElementUtils.findMergedAnnotation(method, JobFailureHandler.class);
        if (handler != null) {
            return JobMethod.of(method, handler).kinds().contains(job.kind());
        }
        JobRunnerItem item = AnnotatedElementUtils.findMergedAnnotation(method, JobRunnerItem.class);
        return item != null && List.of(item.value()).contains(job.kind());
    }
}
