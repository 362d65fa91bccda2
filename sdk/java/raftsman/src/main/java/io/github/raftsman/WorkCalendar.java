package io.github.raftsman;

import java.time.DayOfWeek;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;

/**
 * A business calendar. A date is a working day unless it is a holiday, or falls on the weekend and is not a make-up
 * working day. Calendars are immutable.
 */
public final class WorkCalendar {
    private final Map<String, Object> json;

    WorkCalendar(Map<String, Object> json) {
        this.json = json;
    }

    /**
     * Creates a calendar with Saturday and Sunday as its weekend, and without holidays.
     *
     * @param name 1 to 64 printable characters
     * @return the calendar
     */
    public static WorkCalendar of(String name) {
        Map<String, Object> named =
                Collections.<String, Object>singletonMap("name", Objects.requireNonNull(name, "name"));
        return new WorkCalendar(named).weekend(DayOfWeek.SATURDAY, DayOfWeek.SUNDAY);
    }

    private WorkCalendar with(String field, Object value) {
        Map<String, Object> copy = new LinkedHashMap<>(json);
        copy.put(field, value);
        return new WorkCalendar(copy);
    }

    /**
     * Replaces the weekend.
     *
     * @param days the days of the week without work; none for a calendar without a weekend
     * @return a modified copy
     */
    public WorkCalendar weekend(DayOfWeek... days) {
        List<Integer> numbers = new ArrayList<>();
        for (DayOfWeek day : days) {
            numbers.add(day.getValue());
        }
        return with("weekend", numbers);
    }

    /**
     * Adds a holiday, replacing any entry for its date.
     *
     * @param date the date
     * @param name at most 128 bytes of printable text; may be empty
     * @return a modified copy
     */
    public WorkCalendar holiday(LocalDate date, String name) {
        return withDay(date, false, name);
    }

    /**
     * Adds a make-up working day, replacing any entry for its date.
     *
     * @param date the date
     * @param name at most 128 bytes of printable text; may be empty
     * @return a modified copy
     */
    public WorkCalendar workday(LocalDate date, String name) {
        return withDay(date, true, name);
    }

    private WorkCalendar withDay(LocalDate date, boolean isWorking, String name) {
        String text = date.toString();
        Map<String, Object> day = new LinkedHashMap<>();
        day.put("date", text);
        day.put("working", isWorking);
        day.put("name", Objects.requireNonNull(name, "name"));
        List<Map<String, Object>> days = Json.objects(json, "days");
        days.removeIf(other -> text.equals(other.get("date")));
        days.add(day);
        return with("days", days);
    }

    /**
     * Sets the last date for which the holidays are known. Default: the end of the year of the last entry. A fetched
     * calendar keeps its date, so set it again when you add another year.
     *
     * @param date the date after which only the weekend rule applies
     * @return a modified copy
     */
    public WorkCalendar coveredUntil(LocalDate date) {
        return with("covered_until", date.toString());
    }

    /**
     * Returns the last date for which the holidays are known.
     *
     * @return the date, or null if none is set
     */
    public LocalDate coveredUntil() {
        String date = Json.text(json, "covered_until", "");
        return date.isEmpty() ? null : LocalDate.parse(date);
    }

    /**
     * Returns the calendar's name.
     *
     * @return the name, which is unique in the cluster
     */
    public String name() {
        return Json.text(json, "name", "");
    }

    /**
     * Returns the revision, which increases with each change.
     *
     * @return the revision at which the calendar was fetched, or 0 if it was not fetched
     */
    public long revision() {
        return Json.number(json, "revision", 0);
    }

    /**
     * Returns the weekend.
     *
     * @return the days of the week without work
     */
    public Set<DayOfWeek> weekendDays() {
        Set<DayOfWeek> days = EnumSet.noneOf(DayOfWeek.class);
        Json.strings(json, "weekend").forEach(day -> days.add(DayOfWeek.of(Integer.parseInt(day))));
        return days;
    }

    /**
     * Returns the holidays.
     *
     * @return their names, sorted by date
     */
    public Map<LocalDate, String> holidays() {
        return days(false);
    }

    /**
     * Returns the make-up working days.
     *
     * @return their names, sorted by date
     */
    public Map<LocalDate, String> workdays() {
        return days(true);
    }

    private Map<LocalDate, String> days(boolean areWorking) {
        Map<LocalDate, String> days = new TreeMap<>();
        for (Map<String, Object> day : Json.objects(json, "days")) {
            if (Boolean.TRUE.equals(day.get("working")) == areWorking) {
                days.put(LocalDate.parse(Json.text(day, "date", "")), Json.text(day, "name", ""));
            }
        }
        return days;
    }

    /** Returns the body of the request that stores the calendar. */
    Map<String, Object> request() {
        List<Integer> weekend = new ArrayList<>();
        weekendDays().forEach(day -> weekend.add(day.getValue()));
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("weekend", weekend);
        body.put("no_weekend", weekend.isEmpty());
        body.put("days", Json.objects(json, "days"));
        body.put("covered_until", Json.text(json, "covered_until", ""));
        return body;
    }

    @Override
    public String toString() {
        return Json.write(json);
    }
}
