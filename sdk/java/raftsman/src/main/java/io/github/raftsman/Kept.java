package io.github.raftsman;

import io.github.raftsman.internal.PrivateFiles;
import java.io.Closeable;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.OverlappingFileLockException;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.ArrayList;
import java.util.List;

/**
 * Results on disk until the cluster has them: a file for each. They survive the process, not the power.
 *
 * <p>The TaskTracker's name stands beside them, since the cluster takes them from the one that had the job.
 */
final class Kept implements Closeable {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final String SUFFIX = ".result.json";

    private final Path directory;
    private final FileChannel lockFile;

    private Kept(Path directory, FileChannel lockFile) {
        this.directory = directory;
        this.lockFile = lockFile;
    }

    /**
     * Takes the directory for this process.
     *
     * @throws SettingException if it cannot be used, or another process uses it
     */
    static Kept in(Path directory) {
        FileChannel file = null;
        try {
            restrict(PrivateFiles.createDirectory(directory));
            file = PrivateFiles.open(directory.resolve("lock"));
            if (isFree(file)) {
                return new Kept(directory, file);
            }
            file.close();
        } catch (IOException e) {
            throw new SettingException("results cannot be kept in " + directory + ": " + e, e);
        }
        throw new SettingException(
                "another TaskTracker keeps its results in " + directory + "; give each a directory of its own");
    }

    private static void restrict(Path directory) {
        try {
            PrivateFiles.restrict(directory, "{lock,identity,*.half,*" + SUFFIX + "}");
        } catch (IOException e) {
            LOG.warn("cannot make " + directory + " private, so other users may be able to read results", e);
        }
    }

    private static boolean isFree(FileChannel file) throws IOException {
        try {
            FileLock lock = file.tryLock();
            return lock != null;
        } catch (OverlappingFileLockException e) {
            // Another TaskTracker of this process has it.
            return false;
        }
    }

    /** The name that an earlier process had, unless there is a new one, which is written down. */
    String identity(String told) {
        Path file = directory.resolve("identity");
        try {
            if (told == null && Files.exists(file)) {
                return new String(Files.readAllBytes(file), StandardCharsets.UTF_8);
            }
            String identity = told == null ? Ids.ofProcess() : told;
            write(file, identity);
            return identity;
        } catch (IOException e) {
            throw new SettingException("the identity cannot be kept in " + file + ": " + e, e);
        }
    }

    private void write(Path file, String text) throws IOException {
        Path half = file.resolveSibling(file.getFileName() + ".half");
        try (FileChannel output = PrivateFiles.open(half)) {
            PrivateFiles.write(output, text);
        }
        Files.move(half, file, StandardCopyOption.ATOMIC_MOVE, StandardCopyOption.REPLACE_EXISTING);
    }

    /** What earlier processes have left. */
    List<Ended> left() {
        List<Ended> left = new ArrayList<>();
        try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, "*" + SUFFIX)) {
            for (Path file : files) {
                try {
                    left.add(Ended.ofEarlierProcess(new String(Files.readAllBytes(file), StandardCharsets.UTF_8)));
                } catch (IOException | IllegalArgumentException e) {
                    LOG.warn("a kept result cannot be read, so its job runs again: " + file, e);
                }
            }
        } catch (IOException e) {
            throw new SettingException("the results in " + directory + " cannot be read: " + e, e);
        }
        return left;
    }

    private Path file(Ended ended) {
        return directory.resolve(ended.token + SUFFIX);
    }

    /** Keeps a result. If that fails it is still told, but does not outlive the process. */
    void add(Ended ended) {
        try {
            write(file(ended), ended.toJson());
        } catch (IOException e) {
            LOG.warn("the result of " + ended.token + " is not kept in " + directory, e);
        }
    }

    void remove(Ended ended) {
        try {
            Files.deleteIfExists(file(ended));
        } catch (IOException e) {
            LOG.warn(
                    "a result that the cluster has stays in " + directory + "; it is told again, and changes nothing",
                    e);
        }
    }

    @Override
    public void close() {
        try {
            lockFile.close();
        } catch (IOException e) {
            LOG.warn("the lock in " + directory + " stays until the process ends", e);
        }
    }
}
