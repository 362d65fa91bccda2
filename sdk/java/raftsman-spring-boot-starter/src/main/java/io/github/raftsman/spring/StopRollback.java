package io.github.raftsman.spring;

import java.lang.reflect.Method;
import org.springframework.transaction.NoTransactionException;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAspectSupport;

/**
 * Rolls back the transaction of a runner method that was stopped. Spring commits after a checked exception, and a stop
 * usually arrives as one. Load this class only if Spring's transaction module is present.
 */
final class StopRollback {
    private static final AnnotationTransactionAttributeSource ANNOTATIONS =
            new AnnotationTransactionAttributeSource(false);

    private StopRollback() {}

    /** Marks the current transaction, unless the method has asked to commit after this exception. */
    static void mark(Method method, Class<?> targetClass, Throwable thrown) {
        if (ANNOTATIONS.getTransactionAttribute(method, targetClass) instanceof RuleBasedTransactionAttribute rules
                && rules.getRollbackRules().stream()
                        .anyMatch(rule -> rule instanceof NoRollbackRuleAttribute && rule.getDepth(thrown) >= 0)) {
            return;
        }
        try {
            TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
        } catch (NoTransactionException e) {
            // The method is not transactional.
        }
    }
}
