package io.github.raftsman.spring;

import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.TaskTracker;
import java.lang.reflect.Method;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.ClassUtils;

/**
 * Finds the beans that have {@link JobRunnerItem} methods. Other beans are not instantiated, to avoid initializing them
 * too early.
 */
final class RunnerBeans {
    private final ConfigurableListableBeanFactory beans;
    private final Map<String, Set<Method>> methods = new LinkedHashMap<>();

    private RunnerBeans(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    static RunnerBeans in(ConfigurableListableBeanFactory beans) {
        RunnerBeans found = new RunnerBeans(beans);
        for (String name : beans.getBeanNamesForType(Object.class, false, false)) {
            Class<?> type = beans.getType(name, false);
            if (type != null && !type.getName().startsWith("org.springframework.")) {
                found.collectMethods(name, ClassUtils.getUserClass(type));
            }
        }
        return found;
    }

    private void collectMethods(String name, Class<?> type) {
        Set<Method> items = MethodIntrospector.selectMethods(
                type, (Method method) -> AnnotatedElementUtils.hasAnnotation(method, JobRunnerItem.class));
        if (!items.isEmpty()) {
            methods.put(name, items);
        }
    }

    /** Registers the methods as runners. Returns false if there are none. */
    boolean addTo(TaskTracker.Builder builder) {
        methods.forEach((name, items) -> {
            Object bean = beans.getBean(name);
            for (Method item : items) {
                String[] kinds = AnnotatedElementUtils.findMergedAnnotation(item, JobRunnerItem.class)
                        .value();
                // Invoke through the bean's proxy, so that advice such as @Transactional applies.
                builder.runner(bean, AopUtils.selectInvocableMethod(item, bean.getClass()), kinds);
            }
        });
        return !methods.isEmpty();
    }
}
