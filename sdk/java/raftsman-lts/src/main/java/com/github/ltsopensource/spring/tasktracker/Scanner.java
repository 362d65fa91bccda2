package com.github.ltsopensource.spring.tasktracker;

import java.util.Arrays;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.context.annotation.ClassPathBeanDefinitionScanner;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.type.filter.AnnotationTypeFilter;

/**
 * Scans packages for {@link LTS} classes and Spring components, and registers the runner methods of all {@link LTS} beans.
 */
public class Scanner implements DisposableBean, BeanFactoryPostProcessor, BeanPostProcessor {
    private String[] basePackages = {};

    /** Sets the comma-separated packages to scan. */
    public void setBasePackage(String basePackage) {
        basePackages = basePackage == null || basePackage.trim().isEmpty() ? new String[0] : basePackage.trim().split("[,;\\s]+");
    }

    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory beanFactory) throws BeansException {
        if (basePackages.length > 0) {
            ClassPathBeanDefinitionScanner scanner = new ClassPathBeanDefinitionScanner((BeanDefinitionRegistry) beanFactory, true);
            scanner.addIncludeFilter(new AnnotationTypeFilter(LTS.class));
            scanner.scan(basePackages);
        }
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String beanName) throws BeansException {
        return bean;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String beanName) throws BeansException {
        if (AnnotationUtils.findAnnotation(bean.getClass(), LTS.class) != null) {
            String type = bean.getClass().getName();
            JobRunnerHolder.addLTSBean(bean, basePackages.length > 0 && Arrays.stream(basePackages).noneMatch(type::startsWith)
                    ? JobRunnerHolder.SECONDARY
                    : JobRunnerHolder.RUNNERS);
        }
        return bean;
    }

    @Override
    public void destroy() throws Exception {
        // There are no resources to release.
    }
}
