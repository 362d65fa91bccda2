package io.github.raftsman;

import java.lang.reflect.Method;

/** Detects a Spring transaction without depending on Spring. */
final class SpringTransactions {
    private static final String MANAGER = "org.springframework.transaction.support.TransactionSynchronizationManager";
    private static final Method IS_ACTIVE = find();

    private SpringTransactions() {}

    static boolean isActive() {
        try {
            return IS_ACTIVE != null && Boolean.TRUE.equals(IS_ACTIVE.invoke(null));
        } catch (ReflectiveOperationException e) {
            return false;
        }
    }

    private static Method find() {
        try {
            return Class.forName(MANAGER).getMethod("isActualTransactionActive");
        } catch (ReflectiveOperationException | LinkageError e) {
            return null;
        }
    }
}
