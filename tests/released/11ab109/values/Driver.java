package io.github.raftsman;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;

/** Runs the typed jobs of the conformance driver with the released SDK, one command at a time. */
public final class Driver {
    private static final ObjectMapper MAPPER = new ObjectMapper();
    private static final JobClient CLIENT = JobClient.builder().build();

    public static void main(String[] args) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String text = input.readLine(); text != null; text = input.readLine()) {
            Map<?, ?> line = MAPPER.readValue(text, Map.class);
            if (line.get("do").equals("tasktracker")) {
                TaskTracker.Builder worker = TaskTracker.builder((String) line.get("node_group"));
                TypedJobs.KINDS.values().forEach(kind -> serve(worker, kind));
                worker.start();
            } else {
                call(TypedJobs.KINDS.get(line.get("kind")), line);
            }
        }
    }

    private static <T> void serve(TaskTracker.Builder worker, TypedJobs.Kind<T> kind) {
        worker.runner(kind.definition, (value, job) -> {
            emit(Map.of("event", "received", "task_id", job.taskId()), "value", kind.describe.apply(value));
            return value;
        });
    }

    private static <T> void call(TypedJobs.Kind<T> kind, Map<?, ?> line) throws IOException {
        Map<String, Object> response = Map.of("answer", line.get("call"));
        try {
            if (line.get("do").equals("submit_typed")) {
                Job job = CLIENT.prepare(kind.definition, kind.build.apply(line.get("value")))
                        .nodeGroup((String) line.get("node_group"))
                        .taskId((String) line.get("task_id"));
                emit(response, "job_id", CLIENT.submit(job).jobId());
            } else {
                emit(response, "value", kind.describe.apply(CLIENT.job(kind.definition, (String) line.get("job_id")).get()));
            }
        } catch (RaftsmanException error) {
            emit(response, "error", Map.of("message", error.toString()));
        }
    }

    private static synchronized void emit(Map<String, Object> fields, String name, Object value) throws IOException {
        Map<String, Object> line = new HashMap<>(fields);
        line.put(name, value);
        System.out.write(MAPPER.writeValueAsBytes(line));
        System.out.println();
    }
}
