package io.github.raftsman.spring;

import io.github.raftsman.Job;
import io.github.raftsman.JobClient;
import io.github.raftsman.JobCron;
import io.github.raftsman.JobFailureHandler;
import io.github.raftsman.JobMethod;
import io.github.raftsman.JobRunnerItem;
import io.github.raftsman.TaskTracker;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.ClassUtils;

/**
 * Finds the bean methods that are annotated with {@link JobRunnerItem} or {@link JobFailureHandler}. The search
 * instantiates no bean, because runner beans can depend on the client that needs their default options. The
 * TaskTracker searches again later, when Spring also knows
 * the classes of the beans that are declared with a supertype.
 */
final class RunnerBeans {
    private static final Log LOG = LogFactory.getLog(RunnerBeans.class);

    private record Runner(String beanName, Method method, JobMethod declaration) {
        /** The same defaults can come from different methods, such as an interface's and its implementation. */
        List<String> defaultsAsJson() {
            return declaration.defaults(null).stream().map(Job::toJson).toList();
        }
    }

    private final ConfigurableListableBeanFactory beans;
    private final Environment environment;
    private final Map<Class<?>, Map<Method, JobMethod>> methodsByClass = new ConcurrentHashMap<>();
    /** The defaults of each declarative method that the starter's client has, or null if there is no such client yet. */
    private volatile Set<List<String>> knownToClient;
    /** Each node group registers the same methods, whose problems are reported only once. */
    private volatile boolean hasChecked;

    RunnerBeans(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
        this.environment = beans.getBean(Environment.class);
    }

    /** Registers the default options of the methods, which the given node group executes. */
    void addDefaultsTo(JobClient.Builder builder, String nodeGroup) {
        List<Runner> runners = searchSingletons();
        runners.forEach(runner -> runner.declaration().defaults(nodeGroup).forEach(builder::defaults));
        knownToClient = runners.stream()
                .filter(runner -> runner.declaration().isDeclarative())
                .map(Runner::defaultsAsJson)
                .collect(Collectors.toSet());
    }

    /** Returns whether any method is typed, has a schedule or declares a default. */
    boolean hasDeclarativeMethod() {
        return searchSingletons().stream()
                .anyMatch(runner -> runner.declaration().isDeclarative());
    }

    /** Registers the methods as runners. Returns false if there are none. */
    boolean addTo(TaskTracker.Builder builder) {
        Set<String> kinds = new HashSet<>();
        List<Runner> runners = searchSingletons();
        for (Runner runner : runners) {
            Object bean = beans.getBean(runner.beanName());
            // Invoke through the bean's proxy, so that advice such as @Transactional applies.
            Method invocable = AopUtils.selectInvocableMethod(runner.method(), bean.getClass());
            builder.runner(bean, invocable, runner.declaration());
            if (!hasChecked) {
                check(runner, bean);
            }
            kinds.addAll(runner.declaration().kinds());
        }
        if (!hasChecked) {
            warnAboutOthers(kinds);
        }
        hasChecked = true;
        return !runners.isEmpty();
    }

    private void check(Runner runner, Object bean) {
        Method method = runner.method();
        if (AnnotatedElementUtils.hasAnnotation(method, Async.class)
                || AnnotatedElementUtils.hasAnnotation(method.getDeclaringClass(), Async.class)) {
            reject(runner, "is @Async, so its job succeeds before the work is done; remove @Async");
        }
        int modifiers = method.getModifiers();
        if (AopUtils.isCglibProxy(bean) && Modifier.isFinal(modifiers) && !Modifier.isStatic(modifiers)) {
            reject(runner, "would run on the bean's proxy, without advice and with unset fields; remove final");
        }
        if (runner.declaration().isDeclarative()
                && knownToClient != null
                && !knownToClient.contains(runner.defaultsAsJson())) {
            reject(
                    runner,
                    "has default options that the JobClient lacks, because the class of the bean " + runner.beanName()
                            + " was unknown then; declare the class as the return type of its @Bean method");
        }
    }

    private static void reject(Runner runner, String problem) {
        throw new IllegalStateException(runner.method() + " " + problem);
    }

    private void warnAboutOthers(Set<String> registeredKinds) {
        for (Runner runner : search(beans.getBeanNamesForType(Object.class, true, false), this::innermostType)) {
            if (!registeredKinds.containsAll(runner.declaration().kinds())) {
                LOG.warn(runner.method() + " of the bean " + runner.beanName() + " executes no jobs; make the bean a"
                        + " singleton or a scoped proxy, and if it is an interface proxy, annotate the interface");
            }
        }
    }

    private List<Runner> searchSingletons() {
        return search(beans.getBeanNamesForType(Object.class, false, false), this::targetType);
    }

    private List<Runner> search(String[] names, Function<String, Class<?>> typeOf) {
        List<Runner> runners = new ArrayList<>();
        for (String name : names) {
            Class<?> type = typeOf.apply(name);
            if (type != null && !type.getName().startsWith("org.springframework.")) {
                methodsByClass
                        .computeIfAbsent(ClassUtils.getUserClass(type), this::methodsOf)
                        .forEach((method, declaration) -> runners.add(new Runner(name, method, declaration)));
            }
        }
        return runners;
    }

    /** A bean that already exists can be an interface proxy, whose class lacks the annotations of its target. */
    private Class<?> targetType(String name) {
        Object target = beans.containsBeanDefinition(name)
                ? beans.getMergedBeanDefinition(name).getAttribute(AutoProxyUtils.ORIGINAL_TARGET_CLASS_ATTRIBUTE)
                : null;
        return target instanceof Class<?> type ? type : beans.getType(name, false);
    }

    /** Also looks through a proxy that the application created itself. */
    private Class<?> innermostType(String name) {
        Object bean = beans.containsSingleton(name) ? beans.getSingleton(name) : null;
        return AopUtils.isJdkDynamicProxy(bean) ? AopProxyUtils.ultimateTargetClass(bean) : targetType(name);
    }

    private Map<Method, JobMethod> methodsOf(Class<?> type) {
        return MethodIntrospector.selectMethods(
                type, (MethodIntrospector.MetadataLookup<JobMethod>) this::declarationOf);
    }

    private JobMethod declarationOf(Method method) {
        JobFailureHandler handler = AnnotatedElementUtils.findMergedAnnotation(method, JobFailureHandler.class);
        if (handler != null) {
            return JobMethod.of(method, handler);
        }
        JobRunnerItem item = AnnotatedElementUtils.findMergedAnnotation(method, JobRunnerItem.class);
        Set<JobCron> crons = AnnotatedElementUtils.findMergedRepeatableAnnotations(method, JobCron.class);
        return item == null && crons.isEmpty()
                ? null
                : JobMethod.of(method, item, crons, environment::resolveRequiredPlaceholders);
    }
}
