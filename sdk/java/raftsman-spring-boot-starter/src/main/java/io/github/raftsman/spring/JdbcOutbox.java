package io.github.raftsman.spring;

import static io.github.raftsman.spring.OutboxSetting.PROPERTY;

import io.github.raftsman.JobClient;
import io.github.raftsman.RecordingTransport;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Inserts outbox rows in the current Spring transaction. A submit in a transaction either gets its row in that same
 * transaction or fails. Load this class only if Spring's JDBC module is present.
 */
final class JdbcOutbox {
    private final DataSource dataSource;
    private final JdbcTemplate database;

    private JdbcOutbox(DataSource dataSource) {
        // Transaction managers bind their connection to the target of such a proxy.
        this.dataSource =
                dataSource instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : dataSource;
        this.database = new JdbcTemplate(this.dataSource);
    }

    static void addTo(JobClient.Builder builder, BeanFactory beans) {
        ObjectProvider<DataSource> dataSources = beans.getBeanProvider(DataSource.class);
        DataSource dataSource = dataSources.getIfUnique();
        if (dataSource != null) {
            JdbcOutbox outbox = new JdbcOutbox(dataSource);
            builder.outbox(TransactionExecution.class, outbox::insert).currentTransaction(outbox::currentTransaction);
        } else if (dataSources.stream().findAny().isPresent()) {
            throw new IllegalStateException(PROPERTY + " is true, but there are several DataSource beans; mark the one"
                    + " that has the table raftsman_outbox @Primary");
        } else if (beans.getBeanProvider(RecordingTransport.class).getIfAvailable() == null) {
            throw new IllegalStateException(PROPERTY + " is true, but there is no DataSource bean; configure one");
        }
    }

    /** Returns null if the thread is outside any transaction, or its transaction has ended. */
    private TransactionExecution currentTransaction() {
        TransactionWatcher.Watched watched = TransactionWatcher.innermost();
        if (watched != null) {
            return watched.isCommitted ? null : watched.execution;
        }
        if (TransactionWatcher.isAfterCompletion()) {
            return null;
        }
        boolean isActive = TransactionSynchronizationManager.isActualTransactionActive();
        boolean isSynchronized = TransactionSynchronizationManager.isSynchronizationActive();
        if (isActive) {
            throw unusable("its manager is not a bean of this application context; declare it as one");
        }
        if (!isSynchronized && TransactionSynchronizationManager.hasResource(dataSource)) {
            throw unusable("its manager has transaction synchronization turned off; turn that on");
        }
        return null;
    }

    private void insert(TransactionExecution transaction, String row) {
        TransactionWatcher.Watched watched = TransactionWatcher.innermost();
        if (watched == null || watched.isCommitted || !watched.execution.equals(transaction)) {
            throw unusable("it is not the current one of this thread; call submit on the transaction's thread, without"
                    + " inTransaction");
        }
        if (!watched.resources.contains(TransactionSynchronizationManager.getResource(dataSource))) {
            throw unusable("it does not include the primary DataSource; submit in a transaction of that DataSource");
        }
        if (transaction.isReadOnly()) {
            throw unusable("it is read-only; remove readOnly");
        }
        database.update("INSERT INTO raftsman_outbox (job) VALUES (?)", row);
    }

    private static IllegalTransactionStateException unusable(String reasonAndFix) {
        return new IllegalTransactionStateException(
                PROPERTY + " is true, but the job cannot be stored in the transaction: " + reasonAndFix);
    }
}
