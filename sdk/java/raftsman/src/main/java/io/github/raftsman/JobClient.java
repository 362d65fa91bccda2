package io.github.raftsman;

import io.github.raftsman.internal.OrderedIds;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/**
 * Submits and manages jobs, waits for their results and receives feedback.
 *
 * <p>A request that gets no response is retried, also on other JobTrackers, until the
 * {@linkplain Builder#requestTimeout request timeout} expires. The cluster deduplicates the retries. The client is
 * thread-safe, and one instance is enough for an application.
 */
public final class JobClient implements AutoCloseable {
    private static final Pattern REQUEST_ID = Pattern.compile("[!-~]{1," + Ids.CALLER_ID_MAX + "}");

    private final SubmitPipeline pipeline;
    private final Payloads payloads;
    private final Access access;
    private final ApiClient api;
    private final SubmitBatcher batcher;
    private final SharedWaits waits;
    private final String nodeGroup;
    private final String identity;
    /** Null if the client uses the cluster. */
    private final RecordingTransport recording;
    /** Null if the client accepts no transaction. */
    private final Outbox<Object> outbox;
    /** Null if every transaction must be named. */
    private final Supplier<?> currentTransaction;

    private final Set<Subscription> subscriptions =
            Collections.newSetFromMap(new ConcurrentHashMap<Subscription, Boolean>());

    private JobClient(Builder builder) {
        this.outbox = builder.outbox == null && builder.recording != null ? (transaction, row) -> {} : builder.outbox;
        this.currentTransaction = builder.currentTransaction;
        if (currentTransaction != null) {
            requireOutbox();
        }
        this.pipeline = new SubmitPipeline(builder.defaults, builder.middleware);
        this.payloads = new Payloads(builder.codec);
        this.access = builder.access;
        this.recording = builder.recording;
        this.api = recording != null ? ApiClient.forRecording() : new ApiClient(access, builder.requestTimeout);
        this.batcher = new SubmitBatcher(api, builder.requestTimeout);
        this.waits = new SharedWaits(api);
        this.nodeGroup = builder.nodeGroup;
        this.identity = builder.identity == null ? Ids.processIdentity() : builder.identity;
    }

    /**
     * Creates a client that is configured by the environment; see {@link Access}. It connects on the first request.
     *
     * @return a client, which the caller must close
     */
    public static JobClient connect() {
        return builder().build();
    }

    /**
     * Creates a client for the given JobTrackers. It connects on the first request.
     *
     * @param addresses a comma-separated list such as {@code n1:5870,n2:5870}
     * @return a client, which the caller must close
     */
    public static JobClient connect(String addresses) {
        return builder().addresses(addresses).build();
    }

    /**
     * Returns a builder for a client with custom settings.
     *
     * @return a builder with default settings
     */
    public static Builder builder() {
        return new Builder();
    }

    /**
     * Submits a job. Concurrent submits may share a request, but each has its own result.
     *
     * @param job the job to submit
     * @return a handle whose outcome is ACCEPTED, EXISTS or REPLACED, or IN_OUTBOX in a
     *     {@linkplain Builder#currentTransaction current transaction}
     * @throws InvalidRequestException if a field is invalid
     * @throws ConflictException if an active job has the same task id and the conflict policy is
     *     {@link OnConflict#REJECT}
     */
    public SubmittedJob submit(Job job) {
        return submitOne(job, null);
    }

    /**
     * Submits a job under an idempotency key. For 24 hours, a repetition returns the first response and creates no
     * second job, even if the first one has finished. A different job under the same key is rejected with the reason
     * {@code IDEMPOTENCY_MISMATCH}.
     *
     * @param job the job to submit; its default task id is the request id
     * @param requestId 1 to 256 printable ASCII characters without spaces, unique in the
     *     whole cluster
     * @return a handle whose outcome is ACCEPTED, EXISTS or REPLACED
     */
    public SubmittedJob submit(Job job, String requestId) {
        return submitOne(job, checkRequestId(requestId));
    }

    static String checkRequestId(String requestId) {
        if (!REQUEST_ID.matcher(requestId).matches()) {
            throw new InvalidRequestException(
                    "INVALID_ARGUMENT",
                    "invalid request id \"" + requestId + "\"; use 1 to " + Ids.CALLER_ID_MAX
                            + " printable ASCII characters without spaces",
                    Collections.singletonMap("request_id", "is invalid"));
        }
        return requestId;
    }

    /**
     * Submits a typed job with its default options.
     *
     * @param <P> the payload type
     * @param <R> the result type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @return a handle that decodes the result
     */
    public <P, R> TypedHandle<R> submit(JobDefinition<P, R> definition, P payload) {
        return submit(definition, payload, UnaryOperator.identity());
    }

    /**
     * Submits a typed job with options that override its defaults.
     *
     * @param <P> the payload type
     * @param <R> the result type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @param options a function such as {@code job -> job.taskId("ship-7")}
     * @return a handle that decodes the result
     */
    public <P, R> TypedHandle<R> submit(JobDefinition<P, R> definition, P payload, UnaryOperator<Job> options) {
        return typed(definition, submit(options.apply(definition.job(payload, payloads))));
    }

    /**
     * Submits a typed job under an idempotency key; see {@link #submit(Job, String)}.
     *
     * @param <P> the payload type
     * @param <R> the result type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @param options a function that sets options, or {@code job -> job} for none
     * @param requestId the idempotency key
     * @return a handle that decodes the result
     */
    public <P, R> TypedHandle<R> submit(
            JobDefinition<P, R> definition, P payload, UnaryOperator<Job> options, String requestId) {
        return typed(definition, submit(options.apply(definition.job(payload, payloads)), requestId));
    }

    /**
     * Encodes a typed job without submitting it, for a batch.
     *
     * @param <P> the payload type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @return the job, with the defaults of its definition and those that this client has for its kind
     */
    public <P> Job prepare(JobDefinition<P, ?> definition, P payload) {
        return withKindDefaults(definition.job(payload, payloads));
    }

    /**
     * Returns an object whose submits write rows to the {@linkplain Builder#outbox outbox} in a database transaction,
     * as in {@code client.inTransaction(connection).submit(SHIP, order)}. They never contact the cluster.
     *
     * @param transaction the value that the outbox function receives; never null
     * @return the submitter for that transaction
     * @throws SettingException if the client has neither an outbox nor a recording transport
     */
    public TransactionSubmitter inTransaction(Object transaction) {
        Objects.requireNonNull(transaction, "the transaction is null; pass one, or submit without inTransaction");
        requireOutbox();
        return new TransactionSubmitter(this, transaction);
    }

    private void requireOutbox() {
        if (outbox == null) {
            throw new SettingException("a submit in a transaction needs an outbox; set one with"
                    + " JobClient.Builder.outbox, or in Spring set raftsman.client.outbox=true and call submit");
        }
    }

    /**
     * Returns a typed job as an outbox row; see {@link #outboxJson(Job)}.
     *
     * @param <P> the payload type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @return the text for the column {@code job}
     */
    public <P> String outboxJson(JobDefinition<P, ?> definition, P payload) {
        return outboxJson(definition, payload, UnaryOperator.identity());
    }

    /**
     * Returns a typed job with options as an outbox row; see {@link #outboxJson(Job)}.
     *
     * @param <P> the payload type
     * @param definition the job's definition
     * @param payload the payload, or null for {@code Void}
     * @param options a function that overrides the definition's defaults
     * @return the text for the column {@code job}
     */
    public <P> String outboxJson(JobDefinition<P, ?> definition, P payload, UnaryOperator<Job> options) {
        return outboxJson(options.apply(definition.job(payload, payloads)));
    }

    /**
     * Returns a job as a row of the table {@code raftsman_outbox}, without contacting the cluster. The job gets the
     * defaults, the middleware and the checks of a submit {@linkplain #inTransaction in a transaction}.
     *
     * @param job the job
     * @return the text for the column {@code job}
     */
    public String outboxJson(Job job) {
        List<String> rows = new ArrayList<>();
        writeRows(Collections.singletonList(job), row -> rows.add(row.text));
        if (rows.size() != 1) {
            throw new SettingException(
                    "the middleware passed on " + rows.size() + " jobs; an outbox row needs exactly one");
        }
        return rows.get(0);
    }

    void submitToOutbox(Object transaction, Collection<Job> jobs) {
        writeRows(jobs, row -> {
            try {
                outbox.insert(transaction, row.text);
            } catch (Exception e) {
                JobClient.<RuntimeException>throwUnchanged(e);
            }
            if (recording != null) {
                recording.recordRow(row.job, payloads, transaction);
            }
        });
    }

    /** A wrapper would bypass the caller's handler for SQLException, which is where it rolls back. */
    @SuppressWarnings("unchecked")
    private static <E extends Exception> void throwUnchanged(Exception error) throws E {
        throw (E) error;
    }

    /** Checks all jobs before it writes the first row. */
    private void writeRows(Collection<Job> jobs, Consumer<OutboxRow> writer) {
        pipeline.submit(jobs, changed -> {
            List<OutboxRow> rows = new ArrayList<>();
            for (Job job : changed) {
                checkSubmit(job);
                rows.add(new OutboxRow(job.withDefaults(nodeGroup)));
            }
            rows.forEach(writer);
            return new ArrayList<>(Collections.nCopies(rows.size(), SubmittedJob.acceptedRow()));
        });
    }

    /** Returns the transaction that an ordinary submit belongs to, or null if the submit is direct. */
    private Object transactionOfSubmit(String requestId) {
        Object transaction = currentTransaction == null ? null : currentTransaction.get();
        if (transaction != null && requestId != null) {
            throw InvalidRequestException.ofField(
                    "request_id",
                    "is not allowed in a transaction",
                    "an outbox row has no idempotency key, because each committed row is submitted once; remove the"
                            + " request id, or submit outside the transaction");
        }
        return transaction;
    }

    Job withKindDefaults(Job job) {
        return pipeline.withDefaults(job);
    }

    <R> TypedHandle<R> typed(JobDefinition<?, R> definition, SubmittedJob job) {
        return job.outcome() == Outcome.IN_OUTBOX
                ? new TypedHandle<>(definition, payloads)
                : new TypedHandle<>(this, job.jobId(), job.outcome(), definition, payloads);
    }

    private SubmittedJob submitOne(Job job, String requestId) {
        Object transaction = transactionOfSubmit(requestId);
        if (transaction != null) {
            submitToOutbox(transaction, Collections.singletonList(job));
            return SubmittedJob.inOutbox();
        }
        return pipeline.submitOne(job, changed -> send(changed, requestId));
    }

    SubmittedJob put(Schedule schedule) {
        return pipeline.submitOne(schedule.job, changed -> {
            if (recording != null) {
                return send(changed, null);
            }
            Map<String, Object> request = schedule.request(changed.withDefaults(nodeGroup), payloads);
            return toSubmittedJob(api.post(Schedule.PUT_PATH, request), null);
        });
    }

    private SubmittedJob send(Job job, String requestId) {
        checkSubmit(job);
        // A generated task id would make each repetition a different request.
        Job named = requestId != null && job.taskId() == null ? job.taskId(requestId) : job;
        Map<String, Object> body = named.withDefaults(nodeGroup).json();
        Map<String, Object> response = transmit(body, requestId);
        RaftsmanException conflict = ErrorMapper.ofOtherKind(body, response);
        if (conflict != null) {
            throw conflict;
        }
        return toSubmittedJob(response, null);
    }

    private Map<String, Object> transmit(Map<String, Object> body, String requestId) {
        return recording != null ? recording.submit(body, payloads) : batcher.submit(body, requestId);
    }

    SubmittedJob toSubmittedJob(Map<String, Object> response, RaftsmanException rejection) {
        Outcome outcome = rejection != null
                ? Outcome.REFUSED
                : Json.enumValue(Outcome.class, response, "outcome", Outcome.UNKNOWN);
        return new SubmittedJob(
                this,
                Json.text(response, "job_id", ""),
                outcome,
                Json.number(response, "revision", 0),
                Boolean.TRUE.equals(response.get("unchanged")),
                rejection);
    }

    /**
     * Submits jobs in batches, which is much faster than submitting them one at a time.
     *
     * @param jobs any number of jobs; more than 1,000 are split into several requests
     * @return one handle per job, in the same order; check {@link SubmittedJob#rejection} for rejected jobs
     * @throws RaftsmanException if the first request fails as a whole
     */
    public List<SubmittedJob> submitAll(Collection<Job> jobs) {
        return submitAll(jobs, null);
    }

    /**
     * Submits jobs in batches under an idempotency key. Use this to store an unconfirmed request and retry it later,
     * even from another process.
     *
     * @param jobs the jobs, with task ids; every retry must pass the same jobs in the same order
     * @param requestId 1 to 256 printable characters; a retry within 24 hours returns the
     *     first response and has no other effect
     * @return one handle per job, in the same order
     * @throws RaftsmanException if the first request fails as a whole
     */
    public List<SubmittedJob> submitAll(Collection<Job> jobs, String requestId) {
        Object transaction = transactionOfSubmit(requestId);
        if (transaction != null) {
            submitToOutbox(transaction, jobs);
            return new ArrayList<>(Collections.nCopies(jobs.size(), SubmittedJob.inOutbox()));
        }
        String key = requestId != null ? requestId : OrderedIds.next();
        return pipeline.submit(jobs, changed -> sendAll(changed, key));
    }

    private List<SubmittedJob> sendAll(List<Job> jobs, String requestId) {
        jobs.forEach(JobClient::checkSubmit);
        List<SubmittedJob> submitted = new ArrayList<>();
        for (List<Map<String, Object>> batch : Batches.of(jobs, nodeGroup)) {
            String key = submitted.isEmpty() ? requestId : Ids.batchKey(requestId, submitted.size());
            submitted.addAll(submitBatch(batch, key, submitted.isEmpty()));
        }
        return submitted;
    }

    private List<SubmittedJob> submitBatch(List<Map<String, Object>> jobs, String key, boolean isFirst) {
        List<SubmittedJob> submitted = new ArrayList<>();
        try {
            Map<String, Object> response = transmit(Collections.singletonMap("jobs", jobs), key);
            for (Map<String, Object> result : Json.objects(response, "results")) {
                Map<String, Object> rejection = Json.object(result, "refusal");
                RaftsmanException failure = rejection.isEmpty()
                        ? ErrorMapper.ofOtherKind(jobs.get(submitted.size()), result)
                        : ErrorMapper.fromRejection(rejection);
                submitted.add(toSubmittedJob(result, failure));
            }
        } catch (RaftsmanException failure) {
            if (isFirst) {
                throw failure;
            }
            for (int i = 0; i < jobs.size(); i++) {
                submitted.add(toSubmittedJob(Collections.<String, Object>emptyMap(), failure));
            }
        }
        return submitted;
    }

    /**
     * Returns a handle for a job id. No request is sent.
     *
     * @param jobId an id such as {@code 42.0}
     * @return the job's handle
     */
    public JobHandle job(String jobId) {
        return JobHandle.ofId(this, Objects.requireNonNull(jobId, "jobId"));
    }

    /**
     * Returns a typed handle for a job id. No request is sent.
     *
     * @param <R> the result type
     * @param definition the job's definition
     * @param jobId an id such as {@code 42.0}
     * @return a handle that decodes the result
     */
    public <R> TypedHandle<R> job(JobDefinition<?, R> definition, String jobId) {
        return new TypedHandle<>(this, Objects.requireNonNull(jobId, "jobId"), Outcome.UNKNOWN, definition, payloads);
    }

    /**
     * Returns a handle for a task id. It refers to the active job with that task id or, if there is none, to the most
     * recent one. No request is sent.
     *
     * @param nodeGroup the job's node group
     * @param taskId the job's task id
     * @return the job's handle
     */
    public JobHandle task(String nodeGroup, String taskId) {
        return JobHandle.ofTask(
                this, Objects.requireNonNull(nodeGroup, "nodeGroup"), Objects.requireNonNull(taskId, "taskId"));
    }

    /**
     * Lists jobs, fetching all pages.
     *
     * @param filter the conditions that each job must meet
     * @return the matching jobs, ordered by job id
     */
    public List<JobStatus> jobs(JobFilter filter) {
        List<JobStatus> jobs = new ArrayList<>();
        String token = "";
        do {
            Map<String, Object> page = api.get(filter.path(token));
            for (Map<String, Object> job : Json.objects(page, "jobs")) {
                jobs.add(new JobStatus(job));
            }
            token = Json.text(page, "next_page_token", "");
        } while (!token.isEmpty());
        return jobs;
    }

    /**
     * Lists the node groups, which other libraries call queues. A token that is limited to some groups may not do this.
     *
     * @return the groups, ordered by name
     */
    public List<NodeGroupStatus> groups() {
        List<NodeGroupStatus> groups = new ArrayList<>();
        Json.objects(api.get("/v1/groups"), "node_groups").forEach(group -> groups.add(new NodeGroupStatus(group)));
        return groups;
    }

    /**
     * Returns a handle for counting, pausing and emptying a node group. No request is sent.
     *
     * @param name the group's name; it need not exist yet
     * @return the group's handle
     */
    public NodeGroup group(String name) {
        return new NodeGroup(this, checkGroupName(name));
    }

    /**
     * Returns the schedules of the node group {@code default}. No request is sent.
     *
     * @return a handle for reading and changing them
     */
    public GroupSchedules schedules() {
        return schedules(Job.DEFAULT_GROUP);
    }

    /**
     * Returns the schedules of a node group. No request is sent.
     *
     * @param nodeGroup the group's name
     * @return a handle for reading and changing them
     */
    public GroupSchedules schedules(String nodeGroup) {
        return new GroupSchedules(this, checkGroupName(nodeGroup));
    }

    /** As a filter, an empty name would select all groups. */
    private static String checkGroupName(String name) {
        if (name.isEmpty()) {
            throw InvalidRequestException.ofField("node_group", "is empty", "the node group is empty; pass its name");
        }
        return name;
    }

    /**
     * Returns the gates of a node group. No request is sent.
     *
     * @param nodeGroup the group's name
     * @return a handle for reading and changing them
     */
    public Gates gates(String nodeGroup) {
        return new Gates(this, Objects.requireNonNull(nodeGroup, "nodeGroup"));
    }

    /**
     * Returns the cluster's business calendars. No request is sent.
     *
     * @return a handle for reading and changing them
     */
    public Calendars calendars() {
        return new Calendars(this);
    }

    /**
     * Stops an executing run.
     *
     * @param runId an id such as {@code 42.0/3}
     * @param reason a note for the job log, or null
     * @return REQUESTED, NOT_EXECUTING, ALREADY_FINISHED or NOT_FOUND
     */
    public Outcome terminate(String runId, String reason) {
        return api.operation("POST", runPath(runId) + "/terminate", JobHandle.reasonBody(reason));
    }

    /**
     * Returns a handle for a run id. No request is sent.
     *
     * @param runId an id such as {@code 42.0/3}
     * @return the run's handle
     */
    public RunHandle run(String runId) {
        return new RunHandle(this, runPath(runId), runId);
    }

    static String runPath(String runId) {
        int slash = runId.indexOf('/');
        if (slash < 0) {
            throw new InvalidRequestException(
                    "INVALID_ARGUMENT",
                    "invalid run id \"" + runId + "\"; use the form 42.0/3",
                    Collections.singletonMap("run_id", "is not a valid run id"));
        }
        return "/v1/jobs/" + Ids.encodePathSegment(runId.substring(0, slash)) + "/runs/"
                + Ids.encodePathSegment(runId.substring(slash + 1));
    }

    /**
     * Subscribes to the feedback of jobs that requested it with {@link Job#feedbackTo}. Each item is delivered to one
     * member of the group, and is redelivered if the handler fails.
     *
     * @param group the node group of JobClients to join
     * @param handler called on this client's threads, up to 16 at a time
     * @return a subscription that lasts until it or the client is closed
     */
    public Subscription listen(String group, FeedbackHandler handler) {
        return listen(group, 16, handler);
    }

    /**
     * Subscribes to feedback with a custom number of handler threads.
     *
     * @param group the node group of JobClients to join
     * @param threads the maximum number of concurrent handler calls, up to 1,024
     * @param handler called on this client's threads
     * @return a subscription that lasts until it or the client is closed
     */
    public Subscription listen(String group, int threads, FeedbackHandler handler) {
        Objects.requireNonNull(handler, "handler");
        requireCluster("listen");
        return register(new FeedbackSubscription(
                this, access, Objects.requireNonNull(group, "group"), threads, handler, subscriptions::remove));
    }

    private void requireCluster(String call) {
        if (recording != null) {
            throw RecordingTransport.unsupported(call);
        }
    }

    private Subscription register(Subscription subscription) {
        subscriptions.add(subscription);
        return subscription;
    }

    /**
     * Subscribes to changes of the cluster's leader and availability.
     *
     * @param listener called on one of this client's threads
     * @return a subscription that lasts until it or the client is closed
     */
    public Subscription watch(LeaderListener listener) {
        requireCluster("watch");
        return register(new LeaderWatch(api.pool(), Objects.requireNonNull(listener, "listener"), "raftsman-leader"));
    }

    /**
     * Sends an arbitrary HTTP API request, for endpoints that have no method in this class. It is retried like any
     * other request.
     *
     * @param method the HTTP method, such as {@code GET}
     * @param path a path such as {@code /v1/jobs?node_group=trade&states=DEAD}, with names percent-encoded
     * @param json the request body, or null
     * @return the response body, a JSON object
     */
    public String call(String method, String path, String json) {
        return api.raw(method, path, json);
    }

    /**
     * Returns the human-readable name of this client.
     *
     * @return the configured identity, or by default the host name and process id
     */
    public String identity() {
        return identity;
    }

    private static void checkSubmit(Job job) {
        if (job.json().get("debounce") != null && job.taskId() == null) {
            throw new InvalidRequestException(
                    "INVALID_ARGUMENT",
                    "debounce merges the submits that have the same task id; set one with taskId",
                    Collections.singletonMap("task_id", "is required with debounce"));
        }
    }

    Payloads payloads() {
        return payloads;
    }

    ApiClient api() {
        return api;
    }

    SharedWaits waits() {
        return waits;
    }

    /**
     * Closes all subscriptions and connections. Queued submits are sent first, unless none succeeds for five seconds.
     * Other requests in flight fail.
     */
    @Override
    public void close() {
        for (Subscription subscription : new ArrayList<>(subscriptions)) {
            subscription.close();
        }
        batcher.close();
        api.close();
    }

    /** Configures and creates a {@link JobClient}. */
    public static final class Builder {
        private final KindDefaults defaults = new KindDefaults();
        private final List<JobMiddleware> middleware = new ArrayList<>();
        private JsonCodec codec;
        private RecordingTransport recording;
        private Outbox<Object> outbox;
        private Supplier<?> currentTransaction;
        private Access access = Access.fromEnvironment();
        private Duration requestTimeout = Duration.ofSeconds(30);
        private String nodeGroup;
        private String identity;

        private Builder() {}

        /**
         * Sets the JobTracker addresses. Default: {@code RAFTSMAN_ADDR}, or {@code 127.0.0.1:5870} if that is not set.
         *
         * @param addresses a comma-separated list such as {@code n1:5870,n2:5870}
         * @return this builder
         */
        public Builder addresses(String addresses) {
            access = access.addresses(addresses);
            return this;
        }

        /**
         * Replaces all connection settings. Default: {@link Access#fromEnvironment}.
         *
         * @param access the addresses, TLS settings and token
         * @return this builder
         */
        public Builder access(Access access) {
            this.access = Objects.requireNonNull(access, "access");
            return this;
        }

        /**
         * Records the submits for a test instead of sending them. The client then uses no network.
         *
         * @param recording the transport that lists the submits, or null to use the cluster
         * @return this builder
         */
        public Builder transport(RecordingTransport recording) {
            this.recording = recording;
            return this;
        }

        /**
         * Sets the function through which a submit {@linkplain JobClient#inTransaction in a transaction} inserts its
         * rows. Middleware sees such a job as ACCEPTED, with an empty job id. Default: none.
         *
         * @param <T> the type of the application's transactions
         * @param transactionType that type, such as {@code Connection.class}
         * @param outbox the function that inserts one row
         * @return this builder
         */
        public <T> Builder outbox(Class<T> transactionType, Outbox<? super T> outbox) {
            Objects.requireNonNull(transactionType, "transactionType");
            Objects.requireNonNull(outbox, "outbox");
            this.outbox = (transaction, row) -> {
                if (!transactionType.isInstance(transaction)) {
                    throw new SettingException(
                            "the transaction is a " + transaction.getClass().getName()
                                    + "; pass the type that the outbox takes, " + transactionType.getName());
                }
                outbox.insert(transactionType.cast(transaction), row);
            };
            return this;
        }

        /**
         * Makes every {@code submit} and {@code submitAll} use the {@linkplain #outbox outbox} while the calling thread
         * is in a transaction, for a framework that binds transactions to threads. Such a submit rejects an idempotency
         * key. Its handle has the outcome {@link Outcome#IN_OUTBOX}, and whatever needs the cluster, including the job
         * id, fails with the reason {@code IN_OUTBOX}. Default: only {@link JobClient#inTransaction} uses the outbox.
         *
         * @param currentTransaction returns the thread's transaction, or null for a direct submit
         * @return this builder
         */
        public Builder currentTransaction(Supplier<?> currentTransaction) {
            this.currentTransaction = Objects.requireNonNull(currentTransaction, "currentTransaction");
            return this;
        }

        /**
         * Sets how long a request is retried before it fails with {@link UnavailableException}. Default: 30 s.
         *
         * @param requestTimeout the limit for waiting and for all attempts together; zero allows a single attempt
         * @return this builder
         */
        public Builder requestTimeout(Duration requestTimeout) {
            this.requestTimeout = Objects.requireNonNull(requestTimeout, "requestTimeout");
            return this;
        }

        /**
         * Sets the node group of this client, which is recorded as the submitter of its jobs. Default: none.
         *
         * @param nodeGroup the group's name, or null for none
         * @return this builder
         */
        public Builder nodeGroup(String nodeGroup) {
            this.nodeGroup = nodeGroup;
            return this;
        }

        /**
         * Sets the human-readable name of this client. Default: the host name and process id.
         *
         * @param identity the name, or null for the default
         * @return this builder
         */
        public Builder identity(String identity) {
            this.identity = identity;
            return this;
        }

        /**
         * Adds middleware around every submit. The first one is outermost.
         *
         * @param middleware the middleware
         * @return this builder
         */
        public Builder middleware(JobMiddleware middleware) {
            this.middleware.add(Objects.requireNonNull(middleware, "middleware"));
            return this;
        }

        /**
         * Sets the codec for typed payloads and results. Default: {@link JsonCodec#detect}.
         *
         * @param codec the codec, or null for the default
         * @return this builder
         */
        public Builder codec(JsonCodec codec) {
            this.codec = codec;
            return this;
        }

        /**
         * Sets default options for every submitted job of one kind. A job's own options override them field by field.
         *
         * @param template a job that has the kind and the options
         * @return this builder
         */
        public Builder defaults(Job template) {
            defaults.add(template);
            return this;
        }

        /**
         * Uses the default options that the {@link JobRunnerItem} methods of a class declare.
         *
         * @param runners a class with annotated methods
         * @return this builder
         * @throws SettingException if the class has no annotated method, or an attribute is invalid
         */
        public Builder defaultsOf(Class<?> runners) {
            JobMethod.in(runners).forEach(method -> method.defaults(null).forEach(defaults::add));
            return this;
        }

        /**
         * Creates the client. It connects on the first request.
         *
         * @return a client, which the caller must close
         * @throws SettingException if a setting is invalid
         */
        public JobClient build() {
            return new JobClient(this);
        }
    }
}
