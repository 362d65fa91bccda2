package io.github.raftsman;

import io.github.raftsman.internal.PrivateFiles;
import java.io.Closeable;
import java.io.File;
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
import java.util.Arrays;
import java.util.List;

/**
 * Stores results on disk, one file each, until the cluster acknowledges them. The files are not synced, so they survive
 * a process crash but not a power failure.
 *
 * <p>The TaskTracker's identity is stored with them, because the cluster accepts a result only from the TaskTracker
 * that executed the job.
 */
final class ResultStore implements Closeable {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final String SUFFIX = ".result.json";

    private final Path directory;
    private final FileChannel lockFile;

    private ResultStore(Path directory, FileChannel lockFile) {
        this.directory = directory;
        this.lockFile = lockFile;
    }

    /**
     * Opens the directory and locks it for this TaskTracker.
     *
     * @throws SettingException if the directory is unusable or locked by another TaskTracker
     */
    static ResultStore open(Path directory) {
        FileChannel file = null;
        try {
            restrict(PrivateFiles.createDirectory(directory));
            file = PrivateFiles.open(directory.resolve("lock"));
            if (tryLock(file)) {
                return new ResultStore(directory, file);
            }
            file.close();
        } catch (IOException e) {
            throw new SettingException("cannot store results in " + directory + ": " + e, e);
        }
        throw new SettingException(
                "another TaskTracker stores its results in " + directory + "; give each TaskTracker its own directory");
    }

    private static void restrict(Path directory) {
        try {
            PrivateFiles.restrict(directory, "{lock,identity,*.half,*" + SUFFIX + "}");
        } catch (IOException e) {
            LOG.warn("cannot make " + directory + " private, so other users may be able to read results", e);
        }
    }

    private static boolean tryLock(FileChannel file) throws IOException {
        try {
            FileLock lock = file.tryLock();
            return lock != null;
        } catch (OverlappingFileLockException e) {
            // Another TaskTracker in this process holds the lock.
            return false;
        }
    }

    /**
     * Returns the stored identity if none is configured. Otherwise stores and returns the configured or default one.
     */
    String identity(String configured) {
        Path file = directory.resolve("identity");
        try {
            if (configured == null && Files.exists(file) && Files.size(file) > 0) {
                return new String(Files.readAllBytes(file), StandardCharsets.UTF_8);
            }
            String identity = configured == null ? Ids.processIdentity() : configured;
            write(file, identity);
            return identity;
        } catch (IOException e) {
            throw new SettingException("cannot store the identity in " + file + ": " + e, e);
        }
    }

    private void write(Path file, String text) throws IOException {
        Path temporary = file.resolveSibling(file.getFileName() + ".half");
        try (FileChannel output = PrivateFiles.open(temporary)) {
            PrivateFiles.write(output, text);
        }
        Files.move(temporary, file, StandardCopyOption.ATOMIC_MOVE, StandardCopyOption.REPLACE_EXISTING);
    }

    /** Loads the results that earlier processes left unacknowledged. */
    List<Completion> load() {
        List<Completion> completions = new ArrayList<>();
        try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, "*" + SUFFIX)) {
            for (Path file : files) {
                try {
                    completions.add(Completion.restore(new String(Files.readAllBytes(file), StandardCharsets.UTF_8)));
                } catch (IOException | IllegalArgumentException e) {
                    LOG.warn("cannot read a stored result, so its job will run again: " + file, e);
                }
            }
        } catch (IOException e) {
            throw new SettingException("cannot read the results in " + directory + ": " + e, e);
        }
        return completions;
    }

    /** Returns the size of the stored results in bytes. Files that cannot be read count as empty. */
    long size() {
        File[] files = directory.toFile().listFiles((parent, name) -> name.endsWith(SUFFIX));
        return files == null ? 0 : Arrays.stream(files).mapToLong(File::length).sum();
    }

    private Path file(Completion completion) {
        return directory.resolve(completion.token + SUFFIX);
    }

    /** Stores a result. If that fails, the result is still reported but does not survive a restart. */
    void add(Completion completion) {
        try {
            write(file(completion), completion.toJson());
        } catch (IOException e) {
            LOG.warn("cannot store the result of execution " + completion.token + " in " + directory, e);
        }
    }

    void remove(Completion completion) {
        try {
            Files.deleteIfExists(file(completion));
        } catch (IOException e) {
            LOG.warn(
                    "cannot delete an acknowledged result from " + directory + "; it will be resent, which is harmless",
                    e);
        }
    }

    @Override
    public void close() {
        try {
            lockFile.close();
        } catch (IOException e) {
            LOG.warn("cannot release the lock in " + directory + "; it is held until the process exits", e);
        }
    }
}
