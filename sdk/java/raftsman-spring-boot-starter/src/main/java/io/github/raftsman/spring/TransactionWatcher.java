package io.github.raftsman.spring;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.WeakHashMap;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Records which resources each transaction includes, and when it has committed. Spring's own state does not show either:
 * it also binds connections to the thread that are not part of the current transaction, and it reports a transaction as
 * active during the callbacks after its commit.
 *
 * <p>The record is a synchronization, so Spring suspends, resumes and discards it together with its transaction.
 */
final class TransactionWatcher implements TransactionExecutionListener {
    /** The holders of the thread's ended transactions. They stay bound until the last callback has returned. */
    private static final ThreadLocal<Set<Object>> ENDED =
            ThreadLocal.withInitial(() -> Collections.newSetFromMap(new WeakHashMap<>()));

    private final ThreadLocal<List<Object>> boundBeforeBegin = new ThreadLocal<>();

    /** The record of one transaction. It learns of the commit before the application's callbacks do. */
    static final class Watched implements TransactionSynchronization, PriorityOrdered {
        final TransactionExecution execution;
        /** The holders that the transaction manager has bound for this transaction. */
        final List<Object> resources;

        boolean isCommitted;

        private Watched(TransactionExecution execution, List<Object> resources) {
            this.execution = execution;
            this.resources = resources;
        }

        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }

        @Override
        public void afterCommit() {
            isCommitted = true;
        }

        @Override
        public void afterCompletion(int status) {
            ENDED.get().addAll(resources);
        }
    }

    private TransactionWatcher() {}

    /** Watches the transactions of the bean, if it is a transaction manager. */
    static void attachTo(Object bean) {
        if (bean instanceof ConfigurableTransactionManager manager) {
            // The manager's own collection can be immutable.
            List<TransactionExecutionListener> listeners = new ArrayList<>(manager.getTransactionExecutionListeners());
            listeners.addFirst(new TransactionWatcher());
            manager.setTransactionExecutionListeners(listeners);
        }
    }

    /** Returns the record of the thread's innermost transaction, or null if there is none. */
    static Watched innermost() {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            for (TransactionSynchronization synchronization : TransactionSynchronizationManager.getSynchronizations()) {
                if (synchronization instanceof Watched watched) {
                    return watched;
                }
            }
        }
        return null;
    }

    /** Returns whether the thread is in an afterCompletion callback, where a method can still join the transaction. */
    static boolean isAfterCompletion() {
        return boundResources().stream().anyMatch(ENDED.get()::contains);
    }

    @Override
    public void beforeBegin(TransactionExecution transaction) {
        boundBeforeBegin.set(boundResources());
    }

    @Override
    public void afterBegin(TransactionExecution transaction, Throwable beginFailure) {
        List<Object> before = boundBeforeBegin.get();
        boundBeforeBegin.remove();
        if (beginFailure == null
                && before != null
                && transaction.isNewTransaction()
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            List<Object> resources = boundResources();
            resources.removeAll(before);
            TransactionSynchronizationManager.registerSynchronization(new Watched(transaction, resources));
        }
    }

    private static List<Object> boundResources() {
        return new ArrayList<>(
                TransactionSynchronizationManager.getResourceMap().values());
    }
}
