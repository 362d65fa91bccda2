package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.jobclient.domain.ResponseCode;
import io.github.raftsman.JobClient;
import io.github.raftsman.internal.OrderedIds;
import io.github.raftsman.internal.PrivateFiles;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BinaryOperator;

/**
 * The FailStore of a RetryJobClient: a durable outbox for jobs that the cluster could not accept yet.
 *
 * <p>Each submit is saved as one file with its request id. The cluster deduplicates request ids for 24 hours, so a
 * request that was applied without a response is not applied again within that time.
 *
 * <p>The JobClients of a group on one host share the directory. One of them at a time sends the files, including those
 * of clients that have exited. Submit order is preserved within a node group, and a group that is BUSY does not delay
 * the others. As in LTS, a saved job is dropped if a later one has the same task id.
 */
public final class SavedJobs implements AutoCloseable {
    private static final Logger LOGGER = LoggerFactory.getLogger(SavedJobs.class);
    /** How long a submit is retried before it is saved. A leader change takes less time. */
    private static final Duration SAVE_AFTER = Duration.ofSeconds(3);
    private static final long RESEND_INTERVAL_MS = 1_000;

    private final Path directory;
    private final ClusterClient cluster;
    private final JobClient client;
    private final AtomicLong sequence = new AtomicLong();
    private final CountDownLatch closed = new CountDownLatch(1);
    /** Caches each saved file's node groups, so that a submit does not read every file. */
    private final Map<Path, Set<String>> groupsByFile = new ConcurrentHashMap<>();
    /** The file that this client saved last for each node group. While it exists, a submit need not list the directory. */
    private final Map<String, Path> newestByGroup = new ConcurrentHashMap<>();
    /** The last file for each {@link JobFields#key}, among those that this client has saved or read. */
    private final Map<List<Object>, Path> newestByTask = new ConcurrentHashMap<>();
    /** Whether the last attempt reached no leader. */
    private volatile boolean isUnreachable;

    public SavedJobs(NodeSettings settings, ClusterClient cluster) {
        this.directory = DataPath.of(settings, NodeType.JOB_CLIENT).resolve("raftsman-jobs");
        DataPath.restrict(directory);
        DataPath.restrict(directory.resolve("refused"));
        this.cluster = cluster;
        this.client = cluster.withTimeoutAtMost(SAVE_AFTER);
        Thread thread = new Thread(this::run, "lts-saved-jobs-" + settings.nodeGroup);
        thread.setDaemon(true);
        thread.start();
    }

    /**
     * Submits jobs, or saves them for later. Each node group gets its own request, because one full group fails a whole
     * request.
     */
    public Response submit(List<Job> jobs) {
        Map<String, List<Job>> byGroup = new LinkedHashMap<>();
        for (Job job : jobs) {
            byGroup.computeIfAbsent(job.getTaskTrackerNodeGroup(), group -> new ArrayList<>()).add(job);
        }
        long now = System.currentTimeMillis();
        Response combined = new Response();
        combined.setSuccess(true);
        for (List<Job> groupJobs : byGroup.values()) {
            Response response = submit(new Submit(OrderedIds.next(), now, groupJobs));
            // Use the code of the first failure or, if there is none, the code of a saved request.
            if (combined.isSuccess() && response.getCode() != null) {
                combined.setSuccess(response.isSuccess());
                combined.setCode(response.getCode());
                combined.setMsg(response.getMsg());
            }
            if (response.getFailedJobs() != null) {
                response.getFailedJobs().forEach(combined::addFailedJob);
            }
        }
        return combined;
    }

    private Response submit(Submit submit) {
        if (mustWait(submit)) {
            submit = submit.unsent();
        } else {
            Submission result = attempt(submit);
            if (!result.isTransient()) {
                return result.response;
            }
            submit = submit.remaining(result);
        }
        try {
            String name = String.format("%013d-%06d-%s.json", submit.submitTime, sequence.incrementAndGet(), submit.requestId);
            Path file = PrivateFiles.createDirectory(directory).resolve(name);
            save(submit, file);
            submit.groups().forEach(group -> newestByGroup.put(group, file));
            index(file, submit);
        } catch (IOException e) {
            Response response = new Response();
            response.setMsg("the cluster is unavailable, and the jobs cannot be saved in " + directory + ": " + e);
            response.setCode(ResponseCode.JOB_TRACKER_NOT_FOUND);
            response.setFailedJobs(new ArrayList<>(submit.jobs));
            return response;
        }
        Response saved = new Response();
        saved.setSuccess(true);
        saved.setCode(ResponseCode.SUBMIT_FAILED_AND_SAVE_FOR_LATER);
        saved.setMsg("the cluster is unreachable or busy; the jobs are saved in " + directory + " and submitted later");
        return saved;
    }

    /** A submit waits behind saved jobs of its node group, and behind all saved jobs while the cluster is unreachable. */
    private boolean mustWait(Submit submit) {
        Set<String> groups = submit.groups();
        if (groups.stream().map(newestByGroup::get).anyMatch(file -> file != null && Files.exists(file))) {
            return true;
        }
        for (Path file : files()) {
            try {
                if (isUnreachable || !Collections.disjoint(groups, groups(file))) {
                    return true;
                }
            } catch (NoSuchFileException e) {
                // The file has just been sent and deleted.
            } catch (IOException | RuntimeException e) {
                return true; // The file's node groups are unknown. The sender thread logs the error.
            }
        }
        return false;
    }

    private Submission attempt(Submit submit) {
        Submission result = cluster.submit(client, submit);
        isUnreachable = result.isTransient() && !result.isBusy;
        return result;
    }

    private Set<String> groups(Path file) throws IOException {
        Set<String> groups = groupsByFile.get(file);
        return groups != null ? groups : index(file, read(file));
    }

    /** Records the file's task ids and node groups, and returns the groups. */
    private Set<String> index(Path file, Submit submit) {
        submit.jobs.forEach(job -> newestByTask.merge(JobFields.key(job), file, BinaryOperator.maxBy(Path::compareTo)));
        Set<String> groups = submit.groups();
        groupsByFile.put(file, groups);
        return groups;
    }

    private boolean isSuperseded(Job job, Path file) {
        Path newest = newestByTask.getOrDefault(JobFields.key(job), file);
        return newest.compareTo(file) > 0 && Files.exists(newest);
    }

    private static Submit read(Path file) throws IOException {
        return Submit.ofJson(new String(Files.readAllBytes(file), StandardCharsets.UTF_8));
    }

    private static void save(Submit submit, Path file) throws IOException {
        Path draft = file.resolveSibling(file.getFileName() + ".draft");
        try (FileChannel output = PrivateFiles.open(draft)) {
            PrivateFiles.write(output, submit.toJson());
            output.force(true);
        }
        Files.move(draft, file, StandardCopyOption.ATOMIC_MOVE);
    }

    /** Returns the saved files, oldest first. */
    private List<Path> files() {
        List<Path> found = new ArrayList<>();
        try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, "*.json")) {
            for (Path file : files) {
                found.add(file);
            }
        } catch (NoSuchFileException e) {
            return found;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        Collections.sort(found);
        return found;
    }

    private void run() {
        try {
            do {
                try {
                    sendAll();
                } catch (IOException | RuntimeException e) {
                    LOGGER.error("cannot submit the jobs saved in " + directory, e);
                }
            } while (!closed.await(RESEND_INTERVAL_MS, TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void sendAll() throws IOException {
        groupsByFile.keySet().removeIf(Files::notExists);
        newestByTask.forEach((key, file) -> {
            if (!groupsByFile.containsKey(file) && Files.notExists(file)) {
                newestByTask.remove(key, file);
            }
        });
        if (files().isEmpty()) {
            return;
        }
        try (FileChannel lock = DataPath.lock(directory.resolve("lock"))) {
            if (lock == null) {
                return;
            }
            Set<String> waiting = new HashSet<>();
            for (Path file : indexedFiles()) {
                if (closed.getCount() == 0) {
                    return;
                }
                Set<String> groups = groups(file);
                if (!Collections.disjoint(groups, waiting)) {
                    waiting.addAll(groups);
                    continue;
                }
                Submit submit = withoutSuperseded(file);
                if (submit == null) {
                    continue;
                }
                Submission result = send(file, submit);
                if (result.isTransient() || result.isUndelivered) {
                    if (!result.isBusy) {
                        return;
                    }
                    waiting.addAll(groups);
                }
            }
        }
    }

    /** Reads every new file before any is sent, because it can supersede an earlier one. Damaged files are set aside. */
    private List<Path> indexedFiles() throws IOException {
        List<Path> readable = new ArrayList<>();
        for (Path file : files()) {
            try {
                groups(file);
                readable.add(file);
            } catch (IllegalArgumentException e) {
                LOGGER.error("a file of saved jobs is damaged, so its jobs are not submitted; it was moved to " + setAside(file), e);
            }
        }
        return readable;
    }

    /** Returns the request to send, or deletes the file and returns null if all of its jobs are superseded. */
    private Submit withoutSuperseded(Path file) throws IOException {
        Submit submit = read(file);
        List<Job> current = new ArrayList<>(submit.jobs);
        current.removeIf(job -> isSuperseded(job, file));
        if (current.isEmpty()) {
            Files.delete(file);
            return null;
        }
        // A request that may have arrived must be repeated unchanged, so a batch can lose jobs only before its first attempt.
        if (submit.isUnsent && submit.jobs.size() > 1) {
            submit = new Submit(submit.requestId, submit.submitTime, current);
            save(submit, file);
        }
        return submit;
    }

    private Submission send(Path file, Submit submit) throws IOException {
        Submission result = attempt(submit);
        if (result.isTransient() || result.isUndelivered) {
            Submit remaining = submit.remaining(result);
            if (remaining != submit) {
                save(remaining, file); // Reusing the file name preserves its position in the order.
                groupsByFile.remove(file);
            }
        } else if (result.response.isSuccess()) {
            Files.delete(file);
        } else {
            LOGGER.error("the cluster rejected saved jobs; they were moved to {}: {}", setAside(file), result.response.getMsg());
        }
        return result;
    }

    /** The submit already returned success to the application, so the file is kept for an operator to inspect. */
    private Path setAside(Path file) throws IOException {
        Path target = PrivateFiles.createDirectory(directory.resolve("refused")).resolve(file.getFileName());
        return Files.move(file, target, StandardCopyOption.REPLACE_EXISTING);
    }

    @Override
    public void close() {
        closed.countDown();
        client.close();
    }

    /** Jobs that are submitted in one request, with its request id. */
    static final class Submit {
        final String requestId;
        /** When the application submitted the jobs, in epoch milliseconds. */
        final long submitTime;

        final List<Job> jobs;
        /** Whether it is certain that the cluster has not seen the request id. */
        final boolean isUnsent;

        Submit(String requestId, long submitTime, List<Job> jobs) {
            this(requestId, submitTime, jobs, false);
        }

        private Submit(String requestId, long submitTime, List<Job> jobs, boolean isUnsent) {
            this.isUnsent = isUnsent;
            this.requestId = requestId;
            this.submitTime = submitTime;
            this.jobs = jobs;
        }

        Submit unsent() {
            return new Submit(requestId, submitTime, jobs, true);
        }

        /**
         * Returns the request to retry. If the outcome is known, it holds only the failed jobs and has a new id,
         * because the cluster would replay their rejection for the old id.
         */
        Submit remaining(Submission result) {
            return result.isOutcomeUnknown ? this : new Submit(OrderedIds.next(), submitTime, result.response.getFailedJobs()).unsent();
        }

        /** Returns the jobs' node groups. Only files from earlier versions have more than one. */
        Set<String> groups() {
            Set<String> groups = new HashSet<>();
            jobs.forEach(job -> groups.add(job.getTaskTrackerNodeGroup()));
            return groups;
        }

        String toJson() {
            Map<String, Object> fields = new LinkedHashMap<>();
            fields.put("requestId", requestId);
            fields.put("at", submitTime);
            fields.put("unsent", isUnsent);
            fields.put("jobs", jobs.stream().map(JobFields::toSaved).toArray());
            return BeanText.of(fields);
        }

        static Submit ofJson(String json) {
            Map<String, Object> fields = JsonFields.read(json);
            List<Job> jobs = new ArrayList<>();
            for (Map<String, Object> job : JsonFields.objects(fields, "jobs")) {
                jobs.add(JobFields.fromSaved(job));
            }
            boolean isUnsent = Boolean.parseBoolean(JsonFields.text(fields, "unsent"));
            return new Submit(JsonFields.text(fields, "requestId"), Long.parseLong(JsonFields.text(fields, "at")), jobs, isUnsent);
        }
    }
}
