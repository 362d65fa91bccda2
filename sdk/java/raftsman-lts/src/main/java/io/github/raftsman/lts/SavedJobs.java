package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.domain.Job;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import com.github.ltsopensource.jobclient.domain.Response;
import com.github.ltsopensource.jobclient.domain.ResponseCode;
import io.github.raftsman.JobClient;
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
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Keeps on disk what no JobTracker answered, and submits it later.
 *
 * <p>Each submit is a file, with the id of its request: so what was done without an answer is not done again, within the 24 hours for which
 * the cluster remembers requests. The JobClients of a group on one machine share the directory. One of them at a time sends, in the order of
 * the submits, also what others left that are gone. Order holds within a node group: a group that is BUSY does not delay the others.
 */
public final class SavedJobs implements AutoCloseable {
    private static final Logger LOGGER = LoggerFactory.getLogger(SavedJobs.class);
    /** How long a submit is tried before it is kept: a change of the leader takes less. */
    private static final Duration SAVE_AFTER = Duration.ofSeconds(3);
    private static final long PAUSE_MS = 1_000;

    private final Path directory;
    private final ClusterClient cluster;
    private final JobClient client;
    private final AtomicLong order = new AtomicLong();
    private final CountDownLatch closed = new CountDownLatch(1);
    /** A cache, so that a submit does not read every saved file. */
    private final Map<Path, Set<String>> groupsByFile = new ConcurrentHashMap<>();
    /** Whether the last attempt reached no leader. */
    private volatile boolean isUnreachable;

    public SavedJobs(NodeSettings settings, ClusterClient cluster) {
        this.directory = DataPath.of(settings, NodeType.JOB_CLIENT).resolve("raftsman-jobs");
        DataPath.restrict(directory);
        DataPath.restrict(directory.resolve("refused"));
        this.cluster = cluster;
        this.client = cluster.impatient(SAVE_AFTER);
        Thread thread = new Thread(this::run, "lts-saved-jobs-" + settings.nodeGroup);
        thread.setDaemon(true);
        thread.start();
    }

    /** Submits jobs, or keeps them. Each node group gets a request of its own, because one full group fails a whole request. */
    public Response submit(List<Job> jobs) {
        Map<String, List<Job>> byGroup = new LinkedHashMap<>();
        for (Job job : jobs) {
            byGroup.computeIfAbsent(job.getTaskTrackerNodeGroup(), group -> new ArrayList<>()).add(job);
        }
        long now = System.currentTimeMillis();
        Response combined = new Response();
        combined.setSuccess(true);
        for (List<Job> ofGroup : byGroup.values()) {
            Response response = submit(new Submit(UUID.randomUUID().toString(), now, ofGroup));
            // The code is that of the first failure, or else that of a saved request.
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
        if (!mustWait(submit)) {
            ClusterClient.Answer answer = attempt(submit);
            if (!answer.passes()) {
                return answer.response;
            }
            submit = submit.left(answer);
        }
        try {
            String name = String.format("%013d-%06d-%s.json", submit.at, order.incrementAndGet(), submit.requestId);
            save(submit, PrivateFiles.createDirectory(directory).resolve(name));
        } catch (IOException e) {
            Response response = new Response();
            response.setMsg("no JobTracker answers, and the jobs cannot be kept in " + directory + ": " + e);
            response.setCode(ResponseCode.JOB_TRACKER_NOT_FOUND);
            response.setFailedJobs(new ArrayList<>(submit.jobs));
            return response;
        }
        Response kept = new Response();
        kept.setSuccess(true);
        kept.setCode(ResponseCode.SUBMIT_FAILED_AND_SAVE_FOR_LATER);
        kept.setMsg("the cluster is unreachable or busy; the jobs are saved in " + directory + " and submitted later");
        return kept;
    }

    /** A submit waits behind saved jobs of its node group, and behind all saved jobs while the cluster is unreachable. */
    private boolean mustWait(Submit submit) {
        Set<String> groups = submit.groups();
        for (Path file : files()) {
            try {
                if (isUnreachable || !Collections.disjoint(groups, groups(file))) {
                    return true;
                }
            } catch (NoSuchFileException e) {
                // It has just been sent.
            } catch (IOException | RuntimeException e) {
                return true; // Its groups are unknown. The sender logs the error.
            }
        }
        return false;
    }

    private ClusterClient.Answer attempt(Submit submit) {
        ClusterClient.Answer answer = cluster.submit(client, submit);
        isUnreachable = answer.passes() && !answer.isBusy;
        return answer;
    }

    private Set<String> groups(Path file) throws IOException {
        Set<String> groups = groupsByFile.get(file);
        if (groups == null) {
            groups = read(file).groups();
            groupsByFile.put(file, groups);
        }
        return groups;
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

    /** What is kept, the oldest first. */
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
                    LOGGER.error("what is kept in " + directory + " cannot be submitted", e);
                }
            } while (!closed.await(PAUSE_MS, TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void sendAll() throws IOException {
        Set<Path> saved = new HashSet<>(files());
        groupsByFile.keySet().retainAll(saved);
        if (saved.isEmpty()) {
            return;
        }
        try (FileChannel lock = DataPath.lock(directory.resolve("lock"))) {
            if (lock == null) {
                return;
            }
            Set<String> waiting = new HashSet<>();
            for (Path file : files()) {
                if (closed.getCount() == 0) {
                    return;
                }
                Set<String> groups = groups(file);
                if (!Collections.disjoint(groups, waiting)) {
                    waiting.addAll(groups);
                    continue;
                }
                ClusterClient.Answer answer = send(file);
                if (answer.passes()) {
                    if (!answer.isBusy) {
                        return;
                    }
                    waiting.addAll(groups);
                }
            }
        }
    }

    private ClusterClient.Answer send(Path file) throws IOException {
        Submit submit = read(file);
        ClusterClient.Answer answer = attempt(submit);
        if (answer.passes()) {
            Submit left = submit.left(answer);
            if (left != submit) {
                save(left, file); // The same name keeps its position.
                groupsByFile.remove(file);
            }
        } else if (answer.response.isSuccess()) {
            Files.delete(file);
        } else {
            // It was answered as saved, so somebody must be able to find it.
            Path refused = PrivateFiles.createDirectory(directory.resolve("refused")).resolve(file.getFileName());
            Files.move(file, refused, StandardCopyOption.REPLACE_EXISTING);
            LOGGER.error("jobs that were kept are refused, and stay in {}: {}", refused, answer.response.getMsg());
        }
        return answer;
    }

    @Override
    public void close() {
        closed.countDown();
        client.close();
    }

    /** Jobs that are submitted together, with the id of their request. */
    static final class Submit {
        final String requestId;
        /** When the application submitted them. */
        final long at;

        final List<Job> jobs;

        Submit(String requestId, long at, List<Job> jobs) {
            this.requestId = requestId;
            this.at = at;
            this.jobs = jobs;
        }

        /**
         * What has to be submitted again. The cluster remembers under the id of a request also which of its jobs it had no room for, so those
         * need a new one.
         */
        Submit left(ClusterClient.Answer answer) {
            return answer.isUnsure ? this : new Submit(UUID.randomUUID().toString(), at, answer.response.getFailedJobs());
        }

        /** Only files from earlier versions have more than one. */
        Set<String> groups() {
            Set<String> groups = new HashSet<>();
            jobs.forEach(job -> groups.add(job.getTaskTrackerNodeGroup()));
            return groups;
        }

        String toJson() {
            Map<String, Object> fields = new LinkedHashMap<>();
            fields.put("requestId", requestId);
            fields.put("at", at);
            fields.put("jobs", jobs);
            return BeanText.of(fields);
        }

        static Submit ofJson(String json) {
            Map<String, Object> fields = JsonText.read(json);
            List<Job> jobs = new ArrayList<>();
            for (Map<String, Object> job : JsonText.objects(fields, "jobs")) {
                jobs.add(JobFields.kept(job));
            }
            return new Submit(JsonText.text(fields, "requestId"), Long.parseLong(JsonText.text(fields, "at")), jobs);
        }
    }
}
