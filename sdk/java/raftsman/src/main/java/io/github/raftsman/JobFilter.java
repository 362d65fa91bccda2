package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Objects;

/** Selects the jobs that {@link JobClient#jobs} lists. Each method returns a copy with one more condition. */
public final class JobFilter {
    /** The encoded query parameters. */
    private final List<String> parameters;

    private JobFilter(List<String> parameters) {
        this.parameters = parameters;
    }

    /**
     * Creates a filter without conditions.
     *
     * @return a filter that every job passes
     */
    public static JobFilter all() {
        return new JobFilter(Collections.<String>emptyList());
    }

    /**
     * Selects the jobs of one node group, replacing any earlier group.
     *
     * @param nodeGroup the group's name
     * @return a modified copy
     */
    public JobFilter nodeGroup(String nodeGroup) {
        return without("node_group").with("node_group", nodeGroup);
    }

    /**
     * Matches the jobs with a task id, whether they are active or finished.
     *
     * @param taskId the whole task id
     * @return a modified copy
     */
    public JobFilter taskId(String taskId) {
        return without("task_id").with("task_id", taskId);
    }

    /**
     * Selects jobs whose task id, description, owner or tags contain a text, replacing any earlier text.
     *
     * @param text the text to find, ignoring case
     * @return a modified copy
     */
    public JobFilter search(String text) {
        return without("search").with("search", text);
    }

    /**
     * Selects the jobs of one owner, replacing any earlier owner.
     *
     * @param owner the owner's exact name
     * @return a modified copy
     */
    public JobFilter owner(String owner) {
        return without("owner").with("owner", owner);
    }

    /**
     * Selects jobs that have a tag, in addition to any earlier tags.
     *
     * @param tag the exact tag
     * @return a modified copy
     */
    public JobFilter tag(String tag) {
        return with("tags", tag);
    }

    /**
     * Leaves out the children of workflows and sharded jobs.
     *
     * @return a modified copy
     */
    public JobFilter topLevelOnly() {
        return without("top_level_only").with("top_level_only", "true");
    }

    private JobFilter with(String name, String value) {
        List<String> copy = new ArrayList<>(parameters);
        copy.add(name + '=' + Ids.encodePathSegment(Objects.requireNonNull(value, name)));
        return new JobFilter(copy);
    }

    private JobFilter without(String name) {
        List<String> copy = new ArrayList<>(parameters);
        copy.removeIf(parameter -> parameter.startsWith(name + '='));
        return new JobFilter(copy);
    }

    /** Returns the path of one page of results. The token of the first page is empty. */
    String path(String pageToken) {
        JobFilter page = with("page_size", "200");
        return "/v1/jobs?" + (pageToken.isEmpty() ? page : page.with("page_token", pageToken));
    }

    @Override
    public String toString() {
        return String.join("&", parameters);
    }
}
