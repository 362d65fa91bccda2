package com.github.ltsopensource.core.commons.utils;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;

/** Null-safe collection helpers. */
public class CollectionUtils {
    private CollectionUtils() {}

    public static <T> List<T> newArrayListOnNull(List<T> list) {
        return list == null ? new ArrayList<T>() : list;
    }

    public static <T> Set<T> newHashSetOnNull(Set<T> set) {
        return set == null ? new HashSet<T>() : set;
    }

    public static <K, V> Map<K, V> newHashMapOnNull(Map<K, V> map) {
        return map == null ? new HashMap<K, V>() : map;
    }

    @SafeVarargs
    @SuppressWarnings("varargs")
    public static <T> Set<T> createHashSet(T... items) {
        return new HashSet<>(Arrays.asList(items));
    }

    public static Map<String, String> toMap(Properties properties) {
        Map<String, String> map = new HashMap<>();
        if (properties != null) {
            for (String name : properties.stringPropertyNames()) {
                map.put(name, properties.getProperty(name));
            }
        }
        return map;
    }

    public static boolean isNotEmpty(Map<?, ?> map) {
        return !isEmpty(map);
    }

    public static boolean isEmpty(Map<?, ?> map) {
        return map == null || map.isEmpty();
    }

    public static boolean isNotEmpty(Collection<?> collection) {
        return !isEmpty(collection);
    }

    public static boolean isEmpty(Collection<?> collection) {
        return collection == null || collection.isEmpty();
    }

    public static <K, V> V getValue(Map<K, V> map, K key) {
        return map == null ? null : map.get(key);
    }

    public static int sizeOf(Collection<?> collection) {
        return collection == null ? 0 : collection.size();
    }

    public static int sizeOf(Map<?, ?> map) {
        return map == null ? 0 : map.size();
    }

    /** Returns the elements of the first list that are not in the second. */
    public static <T> List<T> getLeftDiff(List<T> left, List<T> right) {
        List<T> rest = new ArrayList<>(newArrayListOnNull(left));
        rest.removeAll(newArrayListOnNull(right));
        return rest;
    }

    public static <T> List<T> setToList(Set<T> set) {
        return set == null ? null : new ArrayList<>(set);
    }

    public static <T> List<T> arrayToList(T[] items) {
        return items == null ? new ArrayList<T>() : new ArrayList<>(Arrays.asList(items));
    }
}
