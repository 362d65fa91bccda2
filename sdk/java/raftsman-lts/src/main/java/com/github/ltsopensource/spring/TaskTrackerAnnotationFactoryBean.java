package com.github.ltsopensource.spring;

import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import com.github.ltsopensource.core.properties.TaskTrackerProperties;
import com.github.ltsopensource.spring.tasktracker.JobDispatcher;
import com.github.ltsopensource.tasktracker.runner.JobRunner;
import com.github.ltsopensource.tasktracker.runner.RunnerFactory;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.BeanDefinitionBuilder;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationContextAware;

/** A Spring factory bean for a TaskTracker that creates a new bean of the runner class for each execution. */
public class TaskTrackerAnnotationFactoryBean extends TaskTrackerFactoryBean implements ApplicationContextAware {
    /** The attribute that records the settings from which a runner's bean definition was generated. */
    private static final String GENERATED = "lts.generatedFrom";

    private ApplicationContext applicationContext;
    private String shardField;

    /** As in LTS, the runner class and the configs that were set on this bean override those in the files. */
    @Override
    TaskTrackerProperties read(String... locations) {
        TaskTrackerProperties merged = super.read(locations);
        if (properties.getJobRunnerClass() != null) {
            merged.setJobRunnerClass(properties.getJobRunnerClass());
        }
        if (properties.getConfigs() != null) {
            merged.getConfigs().putAll(properties.getConfigs());
        }
        return merged;
    }

    @Override
    RunnerFactory runners(TaskTrackerProperties properties) {
        Class<?> type = properties.getJobRunnerClass();
        if (type == null || !JobRunner.class.isAssignableFrom(type)) {
            throw new ConfigPropertiesIllegalException("invalid jobRunnerClass " + type + "; set a class that implements JobRunner");
        }
        BeanDefinitionBuilder runner = BeanDefinitionBuilder.rootBeanDefinition(type).setScope("prototype");
        if (type == JobDispatcher.class && shardField != null && !shardField.isEmpty()) {
            runner.addPropertyValue("shardField", shardField);
        }
        String name = register("LTS_" + type.getSimpleName(), runner.getBeanDefinition());
        return () -> applicationContext.getBean(name, JobRunner.class);
    }

    /** The application's own bean with this name takes precedence. A different runner of another TaskTracker does not. */
    private String register(String name, BeanDefinition runner) {
        runner.setAttribute(GENERATED, runner.getBeanClassName() + " " + shardField);
        BeanDefinitionRegistry registry = (BeanDefinitionRegistry) applicationContext.getAutowireCapableBeanFactory();
        if (!registry.containsBeanDefinition(name)) {
            registry.registerBeanDefinition(name, runner);
        }
        Object existing = registry.getBeanDefinition(name).getAttribute(GENERATED);
        return existing == null || existing.equals(runner.getAttribute(GENERATED)) ? name : register(name + "_", runner);
    }

    @Override
    public void setApplicationContext(ApplicationContext applicationContext) throws BeansException {
        super.setApplicationContext(applicationContext);
        this.applicationContext = applicationContext;
    }

    @SuppressWarnings("rawtypes")
    public void setJobRunnerClass(Class jobRunnerClass) {
        properties.setJobRunnerClass(jobRunnerClass);
    }

    /** Sets the job parameter by which {@link JobDispatcher} selects the runner method. Default: the task id. */
    public void setShardField(String shardField) {
        this.shardField = shardField;
    }
}
