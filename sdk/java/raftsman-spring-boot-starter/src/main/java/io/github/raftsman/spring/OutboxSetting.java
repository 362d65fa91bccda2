package io.github.raftsman.spring;

import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryAware;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.transaction.ReactiveTransactionManager;
import org.springframework.util.ClassUtils;

/**
 * Prepares the transaction managers for {@link JdbcOutbox}. It fails the startup if the property would leave the submits
 * of some transactions direct.
 */
final class OutboxSetting implements BeanPostProcessor, BeanFactoryAware {
    static final String PROPERTY = "raftsman.client.outbox";

    private boolean isOn;

    static boolean isOnIn(BeanFactory beans) {
        return Binder.get(beans.getBean(Environment.class))
                .bind(PROPERTY, Boolean.class)
                .orElse(false);
    }

    @Override
    public void setBeanFactory(BeanFactory beanFactory) {
        isOn = isOnIn(beanFactory);
        if (isOn) {
            check((ConfigurableListableBeanFactory) beanFactory);
        }
    }

    private static void check(ConfigurableListableBeanFactory beans) {
        if (!ClassUtils.isPresent("org.springframework.jdbc.core.JdbcTemplate", beans.getBeanClassLoader())) {
            throw new IllegalStateException(
                    PROPERTY + " is true, but spring-jdbc is not on the class path; add spring-boot-starter-jdbc");
        }
        if (!beans.containsBeanDefinition("raftsmanJobClient")) {
            throw new IllegalStateException(PROPERTY + " is true, but does not apply to the application's own JobClient"
                    + " bean; remove that bean, or remove the property and use JobClient.Builder.outbox");
        }
        if (beans.getBeanNamesForType(ReactiveTransactionManager.class, true, false).length > 0) {
            throw new IllegalStateException(PROPERTY + " is true, but a submit cannot see the application's reactive"
                    + " transactions; remove the property, and insert the text of JobClient.outboxJson");
        }
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (isOn) {
            TransactionWatcher.attachTo(bean);
        }
        return bean;
    }
}
