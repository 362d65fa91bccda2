package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Takes the place of the cluster in a test of code that submits jobs. It records submits and runs nothing.
 *
 * <pre>{@code
 * RecordingTransport transport = new RecordingTransport();
 * new Checkout(JobClient.builder().transport(transport).build()).place(order);
 * assertEquals(List.of(order), transport.payloads(SHIP));
 * }</pre>
 *
 * <p>The client applies its defaults, middleware, encoding and checks as usual. The transport also checks names,
 * sizes and ranges, but not the other rules of the cluster, such as cron syntax or unique task ids. Every call other
 * than a submit fails at once with the reason {@code UNSUPPORTED}. The transport is thread-safe.
 *
 * <p>A job that is submitted in a transaction is recorded once the client's {@link Outbox}, if it has one, has inserted
 * its row. A rollback does not remove it.
 */
public final class RecordingTransport {
    private final List<Submit> submits = new ArrayList<>();
    private long lastJobNumber;

    /** A job, the codec of the client that submitted it, and its transaction or null. */
    private static final class Submit {
        final Job job;
        final Payloads payloads;
        final Object transaction;

        Submit(Job job, Payloads payloads, Object transaction) {
            this.job = job;
            this.payloads = payloads;
            this.transaction = transaction;
        }
    }

    /** Creates a transport for {@link JobClient.Builder#transport}. */
    public RecordingTransport() {}

    /**
     * Returns the submitted jobs, as the cluster would have received them.
     *
     * @return a copy of the list, in the order of the submits
     */
    public synchronized List<Job> jobs() {
        return submits.stream().map(submit -> submit.job).collect(Collectors.toList());
    }

    /**
     * Returns the decoded payloads of the submitted jobs of one kind.
     *
     * @param <P> the payload type
     * @param definition the job's definition
     * @return the payloads, in the order of the submits
     */
    @SuppressWarnings("unchecked") // The definition ties the type to P.
    public synchronized <P> List<P> payloads(JobDefinition<P, ?> definition) {
        List<P> values = new ArrayList<>();
        for (Submit submit : submits) {
            if (definition.kind().equals(submit.job.kind())) {
                values.add((P) submit.payloads.decode(submit.job.payload(), definition.payloadType()));
            }
        }
        return values;
    }

    /**
     * Returns the transaction in which a job was submitted.
     *
     * @param job an element of {@link #jobs}
     * @return the transaction, or null for a direct submit
     * @throws IllegalArgumentException if the job is not such an element
     */
    @SuppressWarnings("ReferenceEquality") // Equal jobs can have different transactions.
    public synchronized Object transactionOf(Job job) {
        for (Submit submit : submits) {
            if (submit.job == job) {
                return submit.transaction;
            }
        }
        throw new IllegalArgumentException("the job was not recorded; pass an element of jobs()");
    }

    /** Removes the recorded jobs, for example between two tests. */
    public synchronized void clear() {
        submits.clear();
    }

    synchronized void recordRow(Job job, Payloads payloads, Object transaction) {
        submits.add(new Submit(Job.ofJson(job.json()), payloads, transaction));
    }

    /** Returns the cluster's response to a job or a batch. */
    synchronized Map<String, Object> submit(Map<String, Object> body, Payloads payloads) {
        if (!body.containsKey("jobs")) {
            return record(Job.ofJson(body), payloads);
        }
        List<Map<String, Object>> results = new ArrayList<>();
        for (Map<String, Object> job : Json.objects(body, "jobs")) {
            try {
                results.add(record(Job.ofJson(job), payloads));
            } catch (InvalidRequestException e) {
                results.add(Collections.singletonMap("refusal", rejection(e)));
            }
        }
        return Collections.singletonMap("results", results);
    }

    private Map<String, Object> record(Job job, Payloads payloads) {
        JobChecks.requireValid(job);
        submits.add(new Submit(job, payloads, null));
        Map<String, Object> result = new LinkedHashMap<>();
        result.put("outcome", Outcome.ACCEPTED.name());
        result.put("job_id", ++lastJobNumber + ".0");
        result.put("revision", 1);
        return result;
    }

    private static Map<String, Object> rejection(InvalidRequestException error) {
        List<Map<String, Object>> violations = new ArrayList<>();
        error.fieldViolations().forEach((field, problem) -> {
            Map<String, Object> violation = new LinkedHashMap<>();
            violation.put("field", field);
            violation.put("problem", problem);
            violations.add(violation);
        });
        Map<String, Object> rejection = new LinkedHashMap<>();
        rejection.put("reason", error.reason());
        rejection.put("message", "the job is invalid");
        rejection.put("violations", violations);
        return rejection;
    }

    static RaftsmanException unsupported(String call) {
        String text = "a recording client only records submits and runs nothing, so it cannot answer " + call
                + "; run the job with JobTester, or use a DevCluster";
        return new RaftsmanException("UNSUPPORTED", text, false, false, null);
    }
}
