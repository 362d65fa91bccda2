package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(20)
class ResultStoreTest {
    @Test
    void unacknowledgedResultsAreSyncedWithTheirDirectory(@TempDir Path directory) throws InterruptedException {
        BlockingQueue<Path> synced = new LinkedBlockingQueue<>();
        try (ResultStore store = ResultStore.open(directory, synced::add)) {
            store.identity("w1");
            assertEquals(directory.resolve("identity"), synced.take());
            assertEquals(directory, synced.take());
            for (String execution : new String[] {"7", "8"}) {
                store.add(Completion.restore("{\"completed\":{\"execution\":\"" + execution + "\"}}"));
                assertEquals(directory.resolve(execution + ".result.json"), synced.take());
                assertEquals(directory, synced.take());
            }
        }
    }
}
