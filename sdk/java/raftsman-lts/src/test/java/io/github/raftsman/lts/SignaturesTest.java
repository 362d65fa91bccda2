package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

/**
 * Compares the adapter's API with the published LTS jar. Every omitted class or member must be listed in LEFT-OUT.md.
 */
class SignaturesTest {
    private static final Pattern ROW = Pattern.compile("\\| `([^`]+)` \\| .+ \\|");
    private static final String LTS = "com/github/ltsopensource/";

    @Test
    void every_lts_signature_is_present_or_listed_as_omitted() throws IOException {
        Map<Pattern, Boolean> leftOut = leftOut();
        List<String> missing = new ArrayList<>();
        for (String absent : absent()) {
            boolean isListed = false;
            for (Map.Entry<Pattern, Boolean> row : leftOut.entrySet()) {
                if (row.getKey().matcher(absent).matches()) {
                    row.setValue(true);
                    isListed = true;
                }
            }
            if (!isListed) {
                missing.add(absent);
            }
        }
        assertEquals("", String.join("\n", missing), "missing from the adapter and not listed in LEFT-OUT.md");
        leftOut.values().removeIf(isNeeded -> isNeeded);
        assertTrue(leftOut.isEmpty(), "listed in LEFT-OUT.md, but present in the adapter or absent from LTS: " + leftOut.keySet());
    }

    /**
     * Returns the missing classes by name and members as {@code Class#member}, relative to
     * {@code com.github.ltsopensource}.
     */
    private static TreeSet<String> absent() throws IOException {
        TreeSet<String> absent = new TreeSet<>();
        ClassLoader loader = SignaturesTest.class.getClassLoader();
        for (Map.Entry<String, ClassFiles.ClassSignature> published : ClassFiles.ofJar(System.getProperty("lts.published")).entrySet()) {
            String name = published.getKey();
            if (!published.getValue().isVisible || !name.startsWith(LTS)) {
                continue;
            }
            String displayName = name.substring(LTS.length()).replace('/', '.');
            ClassFiles.ClassSignature ours = ClassFiles.withInherited(name, loader::getResourceAsStream);
            if (ours == null || !ours.isVisible) {
                absent.add(displayName);
                continue;
            }
            for (String member : published.getValue().members) {
                if (!ours.members.contains(member)) {
                    absent.add(displayName + "#" + member);
                }
            }
        }
        return absent;
    }

    /**
     * Parses the patterns in LEFT-OUT.md: {@code *} matches anything except {@code #}, and {@code ?} matches one
     * character.
     */
    private static Map<Pattern, Boolean> leftOut() throws IOException {
        Map<Pattern, Boolean> rows = new LinkedHashMap<>();
        for (String line : Files.readAllLines(Paths.get("LEFT-OUT.md"))) {
            Matcher row = ROW.matcher(line);
            if (row.matches()) {
                for (String one : row.group(1).split(", ")) {
                    rows.put(Pattern.compile("\\Q" + one.replace("*", "\\E[^#]*\\Q").replace("?", "\\E.\\Q") + "\\E"), false);
                }
            }
        }
        return rows;
    }
}
