package io.github.raftsman;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * The cluster's business calendars; see {@link JobClient#calendars}. Changes require an unscoped operator token.
 */
public final class Calendars {
    private final JobClient client;

    Calendars(JobClient client) {
        this.client = client;
    }

    /**
     * Lists the calendars.
     *
     * @return their names, sorted
     */
    public List<String> names() {
        List<String> names = new ArrayList<>();
        for (Map<String, Object> calendar : Json.objects(client.api().get("/v1/calendars"), "calendars")) {
            names.add(Json.text(calendar, "name", ""));
        }
        return names;
    }

    /**
     * Fetches a calendar.
     *
     * @param name the calendar's name
     * @return the calendar with its days
     * @throws NotFoundException if the calendar does not exist
     */
    public WorkCalendar get(String name) {
        return new WorkCalendar(Json.object(client.api().get(pathOf(name)), "calendar"));
    }

    /**
     * Creates a calendar or replaces all its days.
     *
     * @param calendar the whole calendar
     * @return false if the calendar already had these days
     */
    public boolean set(WorkCalendar calendar) {
        return change(pathOf(calendar.name()), calendar.request());
    }

    /**
     * Creates a calendar or replaces all its days, unless it has changed since it was read.
     *
     * @param calendar the whole calendar
     * @param expectedRevision the current revision, or 0 if the calendar must not exist
     * @return false if the calendar already had these days
     * @throws ConflictException if the calendar has another revision
     */
    public boolean set(WorkCalendar calendar, long expectedRevision) {
        Map<String, Object> body = calendar.request();
        body.put("expected_revision", expectedRevision);
        return change(pathOf(calendar.name()), body);
    }

    /**
     * Deletes a calendar.
     *
     * @param name the calendar's name
     * @throws ConflictException if an active job uses the calendar
     */
    public void delete(String name) {
        client.api().raw("DELETE", pathOf(name), null);
    }

    private static String pathOf(String name) {
        return "/v1/calendars/" + Ids.encodePathSegment(name);
    }

    private boolean change(String target, Map<String, Object> body) {
        return Boolean.TRUE.equals(client.api().post(target, body).get("changed"));
    }
}
