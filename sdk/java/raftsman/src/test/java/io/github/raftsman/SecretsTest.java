package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.attribute.PosixFilePermissions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;

/** Tests that stored results are private and that tokens are never printed. */
class SecretsTest {
    private static final String SECRET = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    @Test
    @DisabledOnOs(OS.WINDOWS)
    void onlyTheOwnerCanReadStoredResults(@TempDir Path parent) throws IOException {
        Path existing = Files.createDirectory(parent.resolve("existing"));
        Path result = Files.createFile(existing.resolve("1.result.json"));
        Files.setPosixFilePermissions(existing, PosixFilePermissions.fromString("rwxr-xr-x"));
        Files.setPosixFilePermissions(result, PosixFilePermissions.fromString("rw-r--r--"));
        for (Path directory : new Path[] {existing, parent.resolve("new/results")}) {
            try (ResultStore store = ResultStore.open(directory)) {
                store.identity("w1");
                store.add(Completion.restore("{\"completed\":{\"execution\":\"2\"}}"));
            }
            assertEquals("rwx------", mode(directory));
            for (String file : new String[] {"lock", "identity", "2.result.json"}) {
                assertEquals("rw-------", mode(directory.resolve(file)));
            }
        }
        assertEquals("rw-------", mode(result));
    }

    private static String mode(Path path) throws IOException {
        return PosixFilePermissions.toString(Files.getPosixFilePermissions(path));
    }

    @Test
    void aTokenInTheWrongSettingIsNotPrinted() {
        String token = "rft_abcdefgh_" + SECRET;
        Access access = Access.fromEnvironment();
        for (Access wrong : new Access[] {
            access.tokenFile(Paths.get(token)), access.caFile(Paths.get(token)), access.addresses(token)
        }) {
            StringWriter printed = new StringWriter().append(wrong.toString());
            assertThrows(
                            SettingException.class,
                            () -> JobClient.builder().access(wrong).build())
                    .printStackTrace(new PrintWriter(printed, true));
            assertFalse(printed.toString().contains(SECRET), printed.toString());
        }
    }
}
