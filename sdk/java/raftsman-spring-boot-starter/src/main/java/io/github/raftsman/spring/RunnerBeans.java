package io.github.raftsman.spring;

import io.github.raftsman.JobClient;
import io.github.raftsman.JobCron;
import io.github.raftsman.JobMethod;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.TaskTracker;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/**
 * Finds the bean methods that are annotated with {@link JobRunnerItem}. The search instantiates no bean, because runner
 * beans can depend on the client that needs their default options.
 */
final class RunnerBeans {
    private record Runner(String beanName, Method method, JobMethod declaration) {}

    private final ConfigurableListableBeanFactory beans;
    private final Environment environment;
    private final List<Runner> runners = new ArrayList<>();

    private RunnerBeans(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
        this.environment = beans.getBean(Environment.class);
    }

    static RunnerBeans in(ConfigurableListableBeanFactory beans) {
        RunnerBeans found = new RunnerBeans(beans);
        for (String name : beans.getBeanNamesForType(Object.class, false, false)) {
            Class<?> type = found.targetType(name);
            if (type != null && !type.getName().startsWith("org.springframework.")) {
                found.collectMethods(name, ClassUtils.getUserClass(type));
            }
        }
        return found;
    }

    /** A bean that already exists can be an interface proxy, whose class lacks the annotations of its target. */
    private Class<?> targetType(String name) {
        Object target = beans.containsBeanDefinition(name)
                ? beans.getMergedBeanDefinition(name).getAttribute(AutoProxyUtils.ORIGINAL_TARGET_CLASS_ATTRIBUTE)
                : null;
        return target instanceof Class<?> type ? type : beans.getType(name, false);
    }

    private void collectMethods(String name, Class<?> type) {
        MethodIntrospector.selectMethods(type, (MethodIntrospector.MetadataLookup<JobMethod>) this::declarationOf)
                .forEach((method, declaration) -> runners.add(new Runner(name, method, declaration)));
    }

    private JobMethod declarationOf(Method method) {
        JobRunnerItem item = AnnotatedElementUtils.findMergedAnnotation(method, JobRunnerItem.class);
        Set<JobCron> crons = AnnotatedElementUtils.findMergedRepeatableAnnotations(method, JobCron.class);
        return item == null && crons.isEmpty()
                ? null
                : JobMethod.of(method, item, crons, environment::resolveRequiredPlaceholders);
    }

    /** Registers the default options of the methods, which the given node group executes. */
    void addDefaultsTo(JobClient.Builder builder, String nodeGroup) {
        runners.forEach(runner -> runner.declaration().defaults(nodeGroup).forEach(builder::defaults));
    }

    /** Registers the methods as runners. Returns false if there are none. */
    boolean addTo(TaskTracker.Builder builder) {
        for (Runner runner : runners) {
            Object bean = beans.getBean(runner.beanName());
            // Invoke through the bean's proxy, so that advice such as @Transactional applies.
            builder.runner(
                    bean, AopUtils.selectInvocableMethod(runner.method(), bean.getClass()), runner.declaration());
        }
        return !runners.isEmpty();
    }
}
