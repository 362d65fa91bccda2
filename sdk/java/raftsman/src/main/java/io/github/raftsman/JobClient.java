package io.github.raftsman;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Submits jobs, waits for them, steers them, and hears how they ended.
 *
 * <p>A call that is not answered is repeated, at another JobTracker too, until the client's patience is over; the cluster does it once. Threads
 * may share a client, and a program needs one.
 */
public final class JobClient implements AutoCloseable {
    private final Access access;
    private final Caller caller;
    private final String nodeGroup;
    private final String identity;
    private final Set<Subscription> subscriptions =
            Collections.newSetFromMap(new ConcurrentHashMap<Subscription, Boolean>());

    private JobClient(Builder builder) {
        this.access = builder.access;
        this.caller = new Caller(access, builder.patience);
        this.nodeGroup = builder.nodeGroup;
        this.identity = builder.identity == null ? Ids.ofProcess() : builder.identity;
    }

    /**
     * A client of the cluster that the environment names: {@link Access}. It calls nobody yet.
     *
     * @return to be closed
     */
    public static JobClient connect() {
        return builder().build();
    }

    /**
     * A client of a cluster. It calls nobody yet.
     *
     * @param addresses JobTrackers, such as {@code n1:5870,n2:5870}
     * @return to be closed
     */
    public static JobClient connect(String addresses) {
        return builder().addresses(addresses).build();
    }

    /**
     * A client with settings of its own.
     *
     * @return its settings
     */
    public static Builder builder() {
        return new Builder();
    }

    /**
     * Submits a job.
     *
     * @param job what, when and how
     * @return ACCEPTED, EXISTS or REPLACED
     * @throws InvalidRequestException if a field is wrong
     * @throws ConflictException if a live job has its task id and it says {@link OnConflict#REJECT}
     */
    public SubmittedJob submit(Job job) {
        Map<String, Object> answer =
                caller.post("/v1/jobs", job.complete(nodeGroup).json());
        return submitted(answer, null);
    }

    private SubmittedJob submitted(Map<String, Object> answer, RaftsmanException refusal) {
        Outcome outcome =
                refusal != null ? Outcome.REFUSED : Json.word(Outcome.class, answer, "outcome", Outcome.UNKNOWN);
        return new SubmittedJob(
                this,
                Json.text(answer, "job_id", ""),
                outcome,
                Json.number(answer, "revision", 0),
                Boolean.TRUE.equals(answer.get("unchanged")),
                refusal);
    }

    /**
     * Submits many jobs at once: much faster than one by one.
     *
     * @param jobs any number; more than 1,000 go in several calls
     * @return one for each job, in the same order. Those that were refused say so: {@link SubmittedJob#refusal}
     * @throws RaftsmanException if none could be submitted
     */
    public List<SubmittedJob> submitAll(Collection<Job> jobs) {
        return submitAll(jobs, Ids.random());
    }

    /**
     * Submits many jobs under a name for the request, for who keeps what was not answered and submits it again later, also in another process.
     *
     * @param jobs the same ones in the same order each time, with their task ids
     * @param requestId 1 to 50 printable characters; within 24 hours the same one is done once and gets the first answer
     * @return one for each job, in the same order
     * @throws RaftsmanException if none could be submitted
     */
    public List<SubmittedJob> submitAll(Collection<Job> jobs, String requestId) {
        List<SubmittedJob> submitted = new ArrayList<>();
        for (List<Map<String, Object>> part : Batches.of(jobs, nodeGroup)) {
            String key = submitted.isEmpty() ? requestId : requestId + '-' + submitted.size();
            submitted.addAll(submitPart(part, key, submitted.isEmpty()));
        }
        return submitted;
    }

    private List<SubmittedJob> submitPart(List<Map<String, Object>> jobs, String key, boolean isFirst) {
        List<SubmittedJob> submitted = new ArrayList<>();
        try {
            Map<String, Object> answer = caller.post("/v1/jobs/batch", Collections.singletonMap("jobs", jobs), key);
            for (Map<String, Object> one : Json.objects(answer, "results")) {
                Map<String, Object> refusal = Json.object(one, "refusal");
                submitted.add(submitted(one, refusal.isEmpty() ? null : Failures.ofRefusal(refusal)));
            }
        } catch (RaftsmanException failure) {
            if (isFirst) {
                throw failure;
            }
            for (int i = 0; i < jobs.size(); i++) {
                submitted.add(submitted(Collections.<String, Object>emptyMap(), failure));
            }
        }
        return submitted;
    }

    /**
     * A job by its id. Nobody is asked yet.
     *
     * @param jobId such as {@code 42.0}
     * @return its handle
     */
    public JobHandle job(String jobId) {
        return JobHandle.ofId(this, Objects.requireNonNull(jobId, "jobId"));
    }

    /**
     * A job by its submitter's name: the live job that has it, else the last one that had it. Nobody is asked yet.
     *
     * @param nodeGroup of the job
     * @param taskId of the job
     * @return its handle
     */
    public JobHandle task(String nodeGroup, String taskId) {
        return JobHandle.ofTask(
                this, Objects.requireNonNull(nodeGroup, "nodeGroup"), Objects.requireNonNull(taskId, "taskId"));
    }

    /**
     * Stops a run.
     *
     * @param runId such as {@code 42.0/3}
     * @param reason for people; may be null
     * @return REQUESTED, NOT_EXECUTING, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome terminate(String runId, String reason) {
        int slash = runId.indexOf('/');
        if (slash < 0) {
            throw new InvalidRequestException(
                    "INVALID_ARGUMENT",
                    "\"" + runId + "\" is no run; runs look like 42.0/3",
                    Collections.singletonMap("run_id", "is no run"));
        }
        String path =
                "/v1/jobs/" + Ids.inPath(runId.substring(0, slash)) + "/runs/" + Ids.inPath(runId.substring(slash + 1));
        return caller.act("POST", path + "/terminate", JobHandle.reasoned(reason));
    }

    /**
     * Hears how runs ended whose jobs asked for it by {@link Job#feedbackTo}. Each is told to one member of the group, and told again until a
     * handler succeeds.
     *
     * @param group the group of JobClients
     * @param handler called on threads of this client, up to 16 at a time
     * @return listens until it, or the client, is closed
     */
    public Subscription listen(String group, FeedbackHandler handler) {
        return listen(group, 16, handler);
    }

    /**
     * Hears how runs ended, with a number of threads.
     *
     * @param group the group of JobClients
     * @param threads how many handlers run at a time, up to 1,024
     * @param handler called on threads of this client
     * @return listens until it, or the client, is closed
     */
    public Subscription listen(String group, int threads, FeedbackHandler handler) {
        Objects.requireNonNull(handler, "handler");
        return kept(new Listening(
                this, access, Objects.requireNonNull(group, "group"), threads, handler, subscriptions::remove));
    }

    private Subscription kept(Subscription subscription) {
        subscriptions.add(subscription);
        return subscription;
    }

    /**
     * Hears when the cluster can be worked with and when it cannot.
     *
     * @param listener called on a thread of this client
     * @return listens until it, or the client, is closed
     */
    public Subscription watch(LeaderListener listener) {
        return kept(
                new LeaderWatch(caller.jobTrackers(), Objects.requireNonNull(listener, "listener"), "raftsman-leader"));
    }

    /**
     * Makes any call of the HTTP API, for what this class has no method for. It is repeated like every other call.
     *
     * @param method such as {@code GET}
     * @param path such as {@code /v1/jobs?node_group=trade&states=DEAD}; names in it are to be percent-encoded
     * @param json the body, or null
     * @return the answer, a JSON object
     */
    public String call(String method, String path, String json) {
        return caller.any(method, path, json);
    }

    /**
     * The name of this client, for people.
     *
     * @return the host's name and the process's id unless told
     */
    public String identity() {
        return identity;
    }

    Caller caller() {
        return caller;
    }

    /** Ends what listens, and closes the connections. Calls that are under way fail. */
    @Override
    public void close() {
        for (Subscription subscription : new ArrayList<>(subscriptions)) {
            subscription.close();
        }
        caller.close();
    }

    /** The settings of a {@link JobClient}. */
    public static final class Builder {
        private Access access = Access.fromEnvironment();
        private Duration patience = Duration.ofSeconds(30);
        private String nodeGroup;
        private String identity;

        private Builder() {}

        /**
         * Names the JobTrackers.
         *
         * @param addresses such as {@code n1:5870,n2:5870}
         * @return this
         */
        public Builder addresses(String addresses) {
            access = access.addresses(addresses);
            return this;
        }

        /**
         * Says where the JobTrackers are and how to speak to them.
         *
         * @param access addresses, TLS and token
         * @return this
         */
        public Builder access(Access access) {
            this.access = Objects.requireNonNull(access, "access");
            return this;
        }

        /**
         * Decides how long a call is repeated before it fails.
         *
         * @param patience 30 s unless told
         * @return this
         */
        public Builder patience(Duration patience) {
            this.patience = Objects.requireNonNull(patience, "patience");
            return this;
        }

        /**
         * Names the group of JobClients that this one belongs to: its jobs say that they come from it.
         *
         * @param nodeGroup none unless told
         * @return this
         */
        public Builder nodeGroup(String nodeGroup) {
            this.nodeGroup = nodeGroup;
            return this;
        }

        /**
         * Names the client, for people.
         *
         * @param identity the host's name and the process's id unless told
         * @return this
         */
        public Builder identity(String identity) {
            this.identity = identity;
            return this;
        }

        /**
         * Makes the client. It calls nobody yet.
         *
         * @return to be closed
         * @throws SettingException if a setting is wrong
         */
        public JobClient build() {
            return new JobClient(this);
        }
    }
}
