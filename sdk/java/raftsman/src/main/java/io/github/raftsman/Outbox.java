package io.github.raftsman;

/**
 * The application's function that inserts a row into the table {@code raftsman_outbox}; see
 * {@link JobClient.Builder#outbox}.
 *
 * @param <T> the type of the application's transactions, such as {@code java.sql.Connection}
 */
@FunctionalInterface
public interface Outbox<T> {
    /**
     * Inserts one row. It is called on the submitting thread.
     *
     * @param transaction the transaction that the submit named
     * @param row the text for the column {@code job}
     * @throws Exception if the insert fails; the submit throws the same exception, even a checked one, and does not
     *     retry
     */
    void insert(T transaction, String row) throws Exception;
}
