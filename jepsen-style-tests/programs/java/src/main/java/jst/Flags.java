package jst;

import java.util.List;

/** The command line that the harness passes: pairs of a flag and its value. */
record Flags(List<String> words) {
    String text(String flag) {
        int index = words.indexOf(flag);
        if (index < 0) {
            throw new IllegalArgumentException("the flag " + flag + " is missing");
        }
        return words.get(index + 1);
    }

    int number(String flag) {
        return Integer.parseInt(text(flag));
    }
}
