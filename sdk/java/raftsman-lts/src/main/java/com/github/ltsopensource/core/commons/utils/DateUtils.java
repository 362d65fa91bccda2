package com.github.ltsopensource.core.commons.utils;

import java.text.ParseException;
import java.text.SimpleDateFormat;
import java.util.Calendar;
import java.util.Date;

/** Date helpers that use the JVM's default time zone. */
public class DateUtils {
    public static final String YMD_HMS = "yyyy-MM-dd HH:mm:ss";
    public static final String YMD = "yyyy-MM-dd";
    public static final long ONE_DAY_MillIS = 24 * 60 * 60 * 1000L;

    public static Date convert(Long timestamp) {
        return timestamp == null ? null : new Date(timestamp);
    }

    public static Date now() {
        return new Date();
    }

    public static Long currentTimeMillis() {
        return System.currentTimeMillis();
    }

    public static String formatDate(Date date, String pattern) {
        return format(date, pattern);
    }

    public static String formatYMD(Date date) {
        return format(date, YMD);
    }

    public static String formatYMD_HMS(Date date) {
        return format(date, YMD_HMS);
    }

    public static String formatDate(Long timestamp, String pattern) {
        return format(convert(timestamp), pattern);
    }

    public static String format(Date date, String pattern) {
        return date == null ? null : new SimpleDateFormat(pattern).format(date);
    }

    public static Date parse(String date, String pattern) {
        try {
            return new SimpleDateFormat(pattern).parse(date);
        } catch (ParseException e) {
            throw new IllegalArgumentException("\"" + date + "\" does not match the date pattern " + pattern, e);
        }
    }

    /** Parses {@code yyyy-MM-dd} or {@code yyyy-MM-dd HH:mm:ss}. */
    public static Date parse(String date) {
        return parse(date, date.length() <= YMD.length() ? YMD : YMD_HMS);
    }

    public static Date parseYMD(String date) {
        return parse(date, YMD);
    }

    public static Date parseYMD_HMS(String date) {
        return parse(date, YMD_HMS);
    }

    public static boolean isSameDay(Date one, Date other) {
        return formatYMD(one).equals(formatYMD(other));
    }

    public static Date addMonth(Date date, int months) {
        return add(date, Calendar.MONTH, months);
    }

    public static Date addDay(Date date, int days) {
        return add(date, Calendar.DAY_OF_MONTH, days);
    }

    public static Date addHour(Date date, int hours) {
        return add(date, Calendar.HOUR_OF_DAY, hours);
    }

    public static Date addMinute(Date date, int minutes) {
        return add(date, Calendar.MINUTE, minutes);
    }

    private static Date add(Date date, int field, int amount) {
        Calendar calendar = Calendar.getInstance();
        calendar.setTime(date);
        calendar.add(field, amount);
        return calendar.getTime();
    }
}
