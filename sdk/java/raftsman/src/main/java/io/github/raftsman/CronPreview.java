package io.github.raftsman;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The next times of a cron expression; see {@link GroupSchedules#preview}. */
public final class CronPreview {
    private final Map<String, Object> json;

    CronPreview(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Returns the next occurrences.
     *
     * @return the times in chronological order
     */
    public List<Instant> times() {
        return Json.objects(json, "instants").stream()
                .map(instant -> Json.instant(instant, "time"))
                .collect(Collectors.toList());
    }

    /**
     * Returns the expression in words.
     *
     * @return an English description
     */
    public String description() {
        return Json.text(json, "description", "");
    }

    /**
     * Returns likely mistakes in the expression.
     *
     * @return an unmodifiable list of sentences
     */
    public List<String> warnings() {
        return Json.strings(json, "warnings");
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
