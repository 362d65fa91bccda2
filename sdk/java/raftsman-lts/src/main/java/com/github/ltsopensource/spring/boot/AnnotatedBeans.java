package com.github.ltsopensource.spring.boot;

import com.github.ltsopensource.core.cluster.AbstractJobNode;
import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.listener.MasterChangeListener;
import com.github.ltsopensource.spring.boot.annotation.MasterNodeListener;
import java.lang.annotation.Annotation;
import java.util.Arrays;
import java.util.List;
import org.springframework.context.ApplicationContext;

/**
 * Finds application beans by annotation. They are instantiated only on first use, because they may depend on the node.
 */
final class AnnotatedBeans {
    private AnnotatedBeans() {}

    /** Returns the name of the one bean with the annotation, or null if there is none. */
    static String name(ApplicationContext context, Class<? extends Annotation> annotation) {
        String[] names = context.getBeanNamesForAnnotation(annotation);
        if (names.length > 1) {
            throw new IllegalStateException("only one bean may have @" + annotation.getSimpleName() + ", but found " + Arrays.toString(names));
        }
        return names.length == 0 ? null : names[0];
    }

    static void addMasterListeners(ApplicationContext context, NodeType type, AbstractJobNode<?, ?> node) {
        for (String name : context.getBeanNamesForAnnotation(MasterNodeListener.class)) {
            List<NodeType> types = Arrays.asList(context.findAnnotationOnBean(name, MasterNodeListener.class).nodeTypes());
            if (types.isEmpty() || types.contains(type)) {
                node.addMasterChangeListener((master, isMaster) -> context.getBean(name, MasterChangeListener.class).change(master, isMaster));
            }
        }
    }
}
