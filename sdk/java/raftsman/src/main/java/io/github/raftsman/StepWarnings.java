package io.github.raftsman;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Function;

/** Warns once per kind if a step behaves differently from a job of that kind. Released programs may rely on that. */
final class StepWarnings {
    static final StepWarnings LOGGED =
            new StepWarnings(text -> Log.of(Step.class).warn(text, null));

    private static final List<String> INHERITED = Arrays.asList("node_group", "gate", "at_most_once");
    private static final List<String> CHECKED =
            Arrays.asList("node_group", "gate", "at_most_once", "retry", "run_timeout");

    private final Set<String> written = ConcurrentHashMap.newKeySet();
    private final Consumer<String> log;

    StepWarnings(Consumer<String> log) {
        this.log = log;
    }

    /** Checks that each step sets or inherits the options for which its kind has a default. */
    void checkDefaults(Map<String, Object> workflow, Function<String, Job> defaultsOfKind) {
        for (Map<String, Object> own : Json.objects(workflow, "steps")) {
            Map<String, Object> step = new HashMap<>(own);
            INHERITED.forEach(field -> step.putIfAbsent(field, workflow.get(field)));
            checkDefaults(step, defaultsOfKind);
            String kind = Json.text(step, "kind", "");
            Job defaults = defaultsOfKind.apply(kind);
            List<String> omitted = new ArrayList<>(CHECKED);
            omitted.removeIf(
                    field -> defaults == null || defaults.json().get(field) == null || step.get(field) != null);
            if (!omitted.isEmpty()) {
                warn("a step of kind " + kind + " does not take the defaults " + omitted + "; set them on the Step");
            }
        }
    }

    /** Checks a step's {@code String} payload. Items and results have no media type that would identify JSON. */
    void checkText(String kind, String contentType, byte[] payload) {
        String text = new String(payload, StandardCharsets.UTF_8);
        if (!Texts.isJsonType(contentType) && !Texts.unquote(text).equals(text)) {
            warn("the payload of " + kind + " is read as text and keeps its quotes; if the preceding step writes JSON,"
                    + " set contentType(\"application/json\") on the Step");
        }
    }

    private void warn(String text) {
        if (written.add(text)) {
            log.accept(text);
        }
    }
}
