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
 * Where nodes keep what must survive them: {@code .lts/TYPE/GROUP} below the data path, as in LTS.
 *
 * <p>Several TaskTrackers of a group may share it. Each takes the first place that no living one has, with the identity that is written
 * there, so a restarted one finds what its predecessor left.
 */
public final class DataPath {
    private static final Logger LOGGER = LoggerFactory.getLogger(DataPath.class);
    private static final int PLACES_MAX = 1_000;

    private DataPath() {}

    static Path of(NodeSettings settings, NodeType type) {
        return Paths.get(settings.dataPath, ".lts", type.name(), settings.nodeGroup.replaceAll("[^\\p{L}\\p{N}_.-]", "_"));
    }

    /**
     * Takes a place.
     *
     * @return null if nothing can be kept there
     */
    public static Place take(NodeSettings settings, NodeType type) {
        Path directory = of(settings, type);
        try {
            for (int i = 0; i < PLACES_MAX; i++) {
                Place place = Place.take(directory.resolve("raftsman-" + i));
                if (place != null) {
                    return place;
                }
            }
        } catch (IOException e) {
            LOGGER.warn("nothing is kept below {}, so a job whose result nobody hears runs again: {}", directory, e);
        }
        return null;
    }

    /** A directory that belongs to one living node. */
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

        /** Where results are kept. */
        public Path results() {
            return directory.resolve("results");
        }

        /** The identity of whoever had the place before; the first one writes its own down. */
        public String identity(String own) throws IOException {
            Path file = directory.resolve("identity");
            if (!Files.exists(file)) {
                try (FileChannel output = PrivateFiles.open(file)) {
                    PrivateFiles.write(output, own);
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

    /** Locks a file until it is closed; null if another node has it. */
    static FileChannel lock(Path file) throws IOException {
        FileChannel channel = PrivateFiles.open(file);
        FileLock lock = null;
        try {
            lock = channel.tryLock();
        } catch (OverlappingFileLockException e) {
            // Another node of this process has it.
        } finally {
            if (lock == null) {
                channel.close();
            }
        }
        return lock == null ? null : channel;
    }
}
