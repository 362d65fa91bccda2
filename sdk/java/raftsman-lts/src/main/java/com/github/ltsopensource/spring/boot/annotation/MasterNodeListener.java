package com.github.ltsopensource.spring.boot.annotation;

import com.github.ltsopensource.core.cluster.NodeType;
import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.stereotype.Component;

/** Marks a bean that is notified when the master node changes. */
@Documented
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Component
public @interface MasterNodeListener {
    /** The types of the application's nodes to listen on. Empty, the default, means all types. */
    NodeType[] nodeTypes() default {};
}
