package io.github.raftsman.lts;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;

/**
 * Rewrites a cron expression to the schedule that LTS actually ran for it. {@code raftsman import lts} applies the same
 * rules.
 *
 * <p>LTS silently ignores text after a day or month name, so {@code MON-FRI/2} runs on all five days. It also reduces a
 * list that contains {@code W} or {@code #} to a single day.
 */
final class LtsCronNormalizer {
    private static final int DAY_OF_MONTH = 3;
    private static final int MONTH = 4;
    private static final int WEEKDAY = 5;
    private static final int FIELDS_MAX = 7;
    /** The number of values in each field. A larger step never reaches a second value. */
    private static final int[] VALUE_COUNTS = {60, 60, 24, 31, 12, 7};

    private static final List<String> WEEKDAYS = Arrays.asList("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT");

    private LtsCronNormalizer() {}

    /** Returns the expression as LTS interpreted it, or unchanged if both interpretations agree. */
    static String normalize(String expression) {
        String[] written = expression.trim().toUpperCase(Locale.ROOT).split("\\s+");
        List<String> normalized = new ArrayList<>();
        for (int index = 0; index < Math.min(written.length, FIELDS_MAX); index++) {
            normalized.add(field(index, written[index]));
        }
        return normalized.equals(Arrays.asList(written)) ? expression : String.join(" ", normalized);
    }

    private static String field(int index, String text) {
        List<String> items = new ArrayList<>();
        for (String item : text.split(",")) {
            if (!item.isEmpty()) {
                items.add(item(index, item));
            }
        }
        if (items.size() > 1 && items.contains("*")) {
            return "*";
        }
        String reduced = items.size() > 1 ? reduceList(index, items) : null;
        return reduced != null ? reduced : String.join(",", items);
    }

    /**
     * Reduces a list that contains {@code W} or {@code #} to its earliest day, as LTS does. Returns null for other
     * lists.
     */
    private static String reduceList(int index, List<String> items) {
        boolean isNearest = index == DAY_OF_MONTH && items.stream().anyMatch(item -> item.endsWith("W"));
        String nth = index == WEEKDAY ? items.stream().filter(item -> item.contains("#")).findFirst().orElse(null) : null;
        if (!isNearest && nth == null) {
            return null;
        }
        int first = Integer.MAX_VALUE;
        for (String item : items) {
            int day = isNearest ? number(item.replaceAll("W+$", "")) : weekday(item.split("#")[0]);
            if (day < 0) {
                return null;
            }
            first = Math.min(first, day);
        }
        return isNearest ? first + "W" : first + nth.substring(nth.indexOf('#'));
    }

    /** Parses a weekday, where 1 is Sunday. Returns -1 if it is invalid. */
    private static int weekday(String text) {
        int named = WEEKDAYS.indexOf(text);
        int day = named >= 0 ? named + 1 : number(text);
        return day >= 1 && day <= WEEKDAYS.size() ? day : -1;
    }

    private static int number(String text) {
        return text.matches("\\d{1,9}") ? Integer.parseInt(text) : -1;
    }

    private static String item(int index, String text) {
        boolean isNamed = (index == MONTH || index == WEEKDAY) && text.matches("[A-Z]{3}\\p{ASCII}+");
        return isNamed ? name(text.substring(0, 3), text.substring(3)) : normalizeStep(index, text);
    }

    /** Keeps a name, a range of two names, or a name with {@code #} or {@code L}, and drops any other suffix. */
    private static String name(String from, String rest) {
        switch (rest.charAt(0)) {
            case '-':
                return from + rest.substring(0, Math.min(rest.length(), 4));
            case '#':
                return from + rest;
            case 'L':
                return from + 'L';
            default:
                return from;
        }
    }

    /** Reduces an item to its start value if its step is 0 or larger than the field's range. */
    private static String normalizeStep(int index, String text) {
        int slash = text.indexOf('/');
        if (slash < 0 || index >= VALUE_COUNTS.length) {
            return text;
        }
        int step = number(text.substring(slash + 1));
        String from = text.substring(0, slash).split("-", 2)[0];
        return number(from) >= 0 && (step == 0 || step > VALUE_COUNTS[index]) ? from : text;
    }
}
