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
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Stores results on disk, one file each, until the cluster acknowledges them. A result that is still stored after a
 * short delay is synced, so that it also survives a power failure.
 *
 * <p>The TaskTracker's identity is stored with them, because the cluster accepts a result only from the TaskTracker
 * that executed the job.
 */
final class ResultStore implements Closeable {
    private static final Log LOG = Log.of(TaskTracker.class);
    private static final String SUFFIX = ".result.json";
    /** Most results are acknowledged sooner, and every sync slows down other users of the disk. */
    private static final long SYNC_DELAY_MS = 100;

    /** Flushes a file or a directory to the disk. */
    interface Disk {
        void sync(Path path) throws IOException;
    }

    private final Path directory;
    private final FileChannel lockFile;
    private final Disk disk;
    private final ScheduledThreadPoolExecutor timer =
            new ScheduledThreadPoolExecutor(1, Threads.numbered("raftsman-sync"));
    /** The files that the next sync covers. Its monitor also guards {@link #isSyncScheduled}. */
    private final Set<Path> unsynced = new HashSet<>();

    private boolean isSyncScheduled;

    private ResultStore(Path directory, FileChannel lockFile, Disk disk) {
        this.disk = disk;
        this.directory = directory;
        this.lockFile = lockFile;
    }

    /**
     * Opens the directory and locks it for this TaskTracker.
     *
     * @throws SettingException if the directory is unusable or locked by another TaskTracker
     */
    static ResultStore open(Path directory) {
        return open(directory, ResultStore::force);
    }

    static ResultStore open(Path directory, Disk disk) {
        FileChannel file = null;
        try {
            restrict(PrivateFiles.createDirectory(directory));
            file = PrivateFiles.open(directory.resolve("lock"));
            if (tryLock(file)) {
                return new ResultStore(directory, file, disk);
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
            sync(Collections.singletonList(file));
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
            return;
        }
        synchronized (unsynced) {
            unsynced.add(file(completion));
            if (!isSyncScheduled && !timer.isShutdown()) {
                Future<?> unused = timer.schedule(this::syncUnacknowledged, SYNC_DELAY_MS, TimeUnit.MILLISECONDS);
                isSyncScheduled = true;
            }
        }
    }

    private void syncUnacknowledged() {
        List<Path> files;
        synchronized (unsynced) {
            files = new ArrayList<>(unsynced);
            unsynced.clear();
            isSyncScheduled = false;
        }
        sync(files);
    }

    /** Flushes the files, and then their directory entries. Windows cannot sync a directory. */
    private void sync(List<Path> files) {
        try {
            for (Path file : files) {
                disk.sync(file);
            }
            if (!files.isEmpty() && File.separatorChar == '/') {
                disk.sync(directory);
            }
        } catch (IOException e) {
            LOG.warn("cannot sync the results in " + directory + ", so a power failure may lose them", e);
        }
    }

    private static void force(Path path) throws IOException {
        StandardOpenOption access = Files.isDirectory(path) ? StandardOpenOption.READ : StandardOpenOption.WRITE;
        try (FileChannel file = FileChannel.open(path, access)) {
            file.force(true);
        } catch (NoSuchFileException e) {
            // The result was acknowledged meanwhile.
        }
    }

    void remove(Completion completion) {
        synchronized (unsynced) {
            unsynced.remove(file(completion));
        }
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
        synchronized (unsynced) {
            timer.setExecuteExistingDelayedTasksAfterShutdownPolicy(false);
            timer.shutdown();
        }
        syncUnacknowledged();
        try {
            lockFile.close();
        } catch (IOException e) {
            LOG.warn("cannot release the lock in " + directory + "; it is held until the process exits", e);
        }
    }
}
