package io.github.raftsman.lts;

import com.github.ltsopensource.core.cluster.NodeType;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import io.github.raftsman.internal.PrivateFiles;
import java.io.Closeable;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.OverlappingFileLockException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;

/**
 * Locates the data that must survive a restart: {@code .lts/TYPE/GROUP} under the data path, as in LTS.
 *
 * <p>Several TaskTrackers of a group can share the path. Each one locks the first free numbered subdirectory and uses
 * the identity stored there, so a restarted TaskTracker finds its predecessor's results.
 */
public final class DataPath {
    private static final Logger LOGGER = LoggerFactory.getLogger(DataPath.class);
    private static final int SUBDIRECTORIES_MAX = 1_000;

    private DataPath() {}

    static Path of(NodeSettings settings, NodeType type) {
        return Paths.get(settings.dataPath, ".lts", type.name(), settings.nodeGroup.replaceAll("[^\\p{L}\\p{N}_.-]", "_"));
    }

    /**
     * Locks the first free subdirectory.
     *
     * @return the subdirectory, or null if none is usable
     */
    public static Place take(NodeSettings settings, NodeType type) {
        Path directory = of(settings, type);
        try {
            for (int i = 0; i < SUBDIRECTORIES_MAX; i++) {
                Place locked = Place.take(directory.resolve("raftsman-" + i));
                if (locked != null) {
                    return locked;
                }
            }
        } catch (IOException e) {
            LOGGER.warn("cannot store results under {}, so jobs with unreported results will run again after a restart: {}", directory, e);
        }
        return null;
    }

    /** A subdirectory that one running node has locked. */
    public static final class Place implements Closeable {
        private final Path directory;
        private final FileChannel lock;

        private Place(Path directory, FileChannel lock) {
            this.directory = directory;
            this.lock = lock;
        }

        private static Place take(Path directory) throws IOException {
            restrict(PrivateFiles.createDirectory(directory));
            FileChannel channel = lock(directory.resolve("lock"));
            return channel == null ? null : new Place(directory, channel);
        }

        /** Returns the directory for unacknowledged results. */
        public Path results() {
            return directory.resolve("results");
        }

        /** Returns the stored identity. If there is none yet, stores and returns the given one. */
        public String identity(String initial) throws IOException {
            Path file = directory.resolve("identity");
            if (!Files.exists(file) || Files.size(file) == 0) {
                try (FileChannel output = PrivateFiles.open(file)) {
                    PrivateFiles.write(output, initial);
                }
            }
            return new String(Files.readAllBytes(file), StandardCharsets.UTF_8);
        }

        @Override
        public void close() throws IOException {
            lock.close();
        }
    }

    /** Makes an existing directory and its files private. */
    static void restrict(Path directory) {
        try {
            PrivateFiles.restrict(directory, "*");
        } catch (IOException e) {
            LOGGER.warn("cannot make {} private, so other users may be able to read params and results: {}", directory, e);
        }
    }

    /** Locks a file until the returned channel is closed. Returns null if another node holds the lock. */
    static FileChannel lock(Path file) throws IOException {
        FileChannel channel = PrivateFiles.open(file);
        FileLock lock = null;
        try {
            lock = channel.tryLock();
        } catch (OverlappingFileLockException e) {
            // Another node in this process holds the lock.
        } finally {
            if (lock == null) {
                channel.close();
            }
        }
        return lock == null ? null : channel;
    }
}
