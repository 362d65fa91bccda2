package io.github.raftsman.lts;

import com.github.ltsopensource.core.exception.CronException;
import java.time.DayOfWeek;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.Locale;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The times of a Quartz expression as LTS reads it. Only {@code CronExpressionUtils} needs this, because it has no client;
 * the cluster computes the times of jobs. Internal; not an API for applications.
 */
public final class CronTimes {
    private static final int YEAR_MIN = 1970;
    private static final int YEAR_MAX = 2199;
    private static final List<String> MONTHS = Arrays.asList("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC");
    private static final List<String> WEEKDAYS = Arrays.asList("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT");
    private static final List<String> NO_NAMES = Arrays.asList();
    private static final Pattern ITEM = Pattern.compile("(?:\\*|(\\w+)(?:-(\\w+))?|(?=/))(?:/(\\d+))?");
    private static final Pattern LAST_DAY = Pattern.compile("L(?:-(\\d+))?(W)?");

    private final String expression;
    private final BitSet seconds;
    private final BitSet minutes;
    private final BitSet hours;
    private final BitSet months;
    private final BitSet years;
    private final Predicate<LocalDate> days;

    /** Throws {@link CronException} if the expression is invalid. */
    public CronTimes(String expression) {
        if (expression == null) {
            throw new IllegalArgumentException("the cron expression is null");
        }
        this.expression = expression;
        String[] fields = LtsCronNormalizer.normalize(expression).trim().toUpperCase(Locale.ROOT).split("\\s+");
        if (fields.length < 6) {
            throw invalid("it has " + fields.length + " fields, and needs 6 or 7");
        }
        if (fields[3].equals("?") == fields[5].equals("?")) {
            throw invalid("exactly one of the day of the month and the weekday must be ?");
        }
        seconds = values(fields[0], 0, 59, NO_NAMES);
        minutes = values(fields[1], 0, 59, NO_NAMES);
        hours = values(fields[2], 0, 23, NO_NAMES);
        days = fields[3].equals("?") ? weekdays(fields[5]) : daysOfMonth(fields[3]);
        months = values(fields[4], 1, 12, MONTHS);
        years = values(fields.length > 6 ? fields[6] : "*", YEAR_MIN, YEAR_MAX, NO_NAMES);
    }

    /** Returns the first time after {@code after}, or null. A time in a gap is skipped, and one in an overlap is the later. */
    public Instant next(Instant after, ZoneId zone) {
        LocalDateTime time = LocalDateTime.ofInstant(after, zone).withNano(0).plusSeconds(1);
        while (time.getYear() <= YEAR_MAX) {
            LocalDate day = time.toLocalDate();
            if (day.getYear() < YEAR_MIN || !years.get(day.getYear()) || !months.get(day.getMonthValue()) || !days.test(day)) {
                time = day.plusDays(1).atStartOfDay();
            } else if (!hours.get(time.getHour())) {
                time = time.withMinute(0).withSecond(0).plusHours(1);
            } else if (!minutes.get(time.getMinute())) {
                time = time.withSecond(0).plusMinutes(1);
            } else if (!seconds.get(time.getSecond()) || zone.getRules().getValidOffsets(time).isEmpty()) {
                time = time.plusSeconds(1);
            } else {
                return ZonedDateTime.of(time, zone).withLaterOffsetAtOverlap().toInstant();
            }
        }
        return null;
    }

    private Predicate<LocalDate> daysOfMonth(String field) {
        Matcher last = LAST_DAY.matcher(field);
        if (last.matches()) {
            int offset = last.group(1) == null ? 0 : value(last.group(1), 0, 30, NO_NAMES);
            return last.group(2) == null
                    ? day -> day.getDayOfMonth() == day.lengthOfMonth() - offset
                    : day -> isNearestWeekday(day, day.lengthOfMonth() - offset);
        }
        if (field.endsWith("W")) {
            int target = value(field.substring(0, field.length() - 1), 1, 31, NO_NAMES);
            return day -> isNearestWeekday(day, target);
        }
        BitSet numbers = values(field, 1, 31, NO_NAMES);
        return day -> numbers.get(day.getDayOfMonth());
    }

    /** The nearest day from Monday to Friday is always in the same month. */
    private static boolean isNearestWeekday(LocalDate day, int target) {
        if (target < 1 || target > day.lengthOfMonth()) {
            return false;
        }
        DayOfWeek weekday = day.withDayOfMonth(target).getDayOfWeek();
        int shift = 0;
        if (weekday == DayOfWeek.SATURDAY) {
            shift = target == 1 ? 2 : -1;
        } else if (weekday == DayOfWeek.SUNDAY) {
            shift = target == day.lengthOfMonth() ? -2 : 1;
        }
        return day.getDayOfMonth() == target + shift;
    }

    private Predicate<LocalDate> weekdays(String field) {
        int hash = field.indexOf('#');
        if (hash >= 0) {
            int weekday = value(field.substring(0, hash), 1, 7, WEEKDAYS);
            int week = value(field.substring(hash + 1), 1, 5, NO_NAMES);
            return day -> weekday(day) == weekday && (day.getDayOfMonth() + 6) / 7 == week;
        }
        if (field.length() > 1 && field.endsWith("L")) {
            int weekday = value(field.substring(0, field.length() - 1), 1, 7, WEEKDAYS);
            return day -> weekday(day) == weekday && day.getDayOfMonth() + 7 > day.lengthOfMonth();
        }
        BitSet numbers = values(field.equals("L") ? "SAT" : field, 1, 7, WEEKDAYS);
        return day -> numbers.get(weekday(day));
    }

    /** Sunday is 1. */
    private static int weekday(LocalDate day) {
        return day.getDayOfWeek().getValue() % 7 + 1;
    }

    /** Parses a list of values, ranges and steps. A range may wrap around, as in {@code 22-2}. */
    private BitSet values(String field, int min, int max, List<String> names) {
        BitSet values = new BitSet();
        int size = max - min + 1;
        for (String text : field.split(",", -1)) {
            Matcher item = ITEM.matcher(text);
            if (!item.matches()) {
                throw invalid("\"" + text + "\" is not a value, a range or a step");
            }
            int from = item.group(1) == null ? min : value(item.group(1), min, max, names);
            boolean isSingle = item.group(1) != null && item.group(3) == null;
            int to = item.group(2) != null ? value(item.group(2), min, max, names) : isSingle ? from : max;
            int step = item.group(3) == null ? 1 : value(item.group(3), 1, size, NO_NAMES);
            for (int distance = 0; distance <= Math.floorMod(to - from, size); distance += step) {
                values.set(min + (from - min + distance) % size);
            }
        }
        return values;
    }

    private int value(String text, int min, int max, List<String> names) {
        int value = text.matches("\\d{1,9}") ? Integer.parseInt(text) : names.contains(text) ? names.indexOf(text) + 1 : -1;
        if (value < min || value > max) {
            throw invalid("\"" + text + "\" is not a value from " + min + " to " + max);
        }
        return value;
    }

    private CronException invalid(String problem) {
        return new CronException("the cron expression \"" + expression + "\" is invalid: " + problem);
    }
}
