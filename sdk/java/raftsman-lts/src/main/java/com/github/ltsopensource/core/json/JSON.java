package com.github.ltsopensource.core.json;

import io.github.raftsman.lts.BeanText;

/** Serializes objects as JSON for logging. Use a JSON library for parsing. */
public class JSON {
    /**
     * Serializes an object's getters as JSON, sorted by name and omitting null values.
     *
     * @param obj any object, or null
     * @return a single line of JSON
     */
    public static final String toJSONString(Object obj) {
        return BeanText.of(obj);
    }
}
