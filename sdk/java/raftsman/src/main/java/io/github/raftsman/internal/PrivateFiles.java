package io.github.raftsman.internal;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.FileAttribute;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.EnumSet;
import java.util.Set;

/**
 * Files (mode 0600) and directories (0700) for stored params and results, which may be secret. On a file system without POSIX modes they
 * inherit their permissions. Shared by Raftsman's modules; not an API for applications.
 */
public final class PrivateFiles {
    private static final Set<PosixFilePermission> FILE = PosixFilePermissions.fromString("rw-------");
    private static final Set<PosixFilePermission> DIRECTORY = PosixFilePermissions.fromString("rwx------");
    private static final int STICKY = 01000;

    private PrivateFiles() {}

    /** Creates a private directory unless it exists. Missing parents get the default mode, since others may share them. */
    public static Path createDirectory(Path directory) throws IOException {
        Path parent = directory.toAbsolutePath().getParent();
        if (!Files.isDirectory(directory)) {
            if (!Files.isDirectory(parent)) {
                Files.createDirectories(parent);
            }
            Files.createDirectories(directory, mode(directory, DIRECTORY));
        }
        return directory;
    }

    /** Opens a file for writing; a new one is private from the start. */
    public static FileChannel open(Path file) throws IOException {
        return FileChannel.open(
                file, EnumSet.of(StandardOpenOption.CREATE, StandardOpenOption.WRITE), mode(file, FILE));
    }

    /** Replaces the content of an open file. */
    public static void write(FileChannel file, String text) throws IOException {
        ByteBuffer bytes = ByteBuffer.wrap(text.getBytes(StandardCharsets.UTF_8));
        file.truncate(0);
        while (bytes.hasRemaining()) {
            file.write(bytes);
        }
    }

    /**
     * Makes a directory private if it exists, along with its files that match a glob. A sticky directory, such as /tmp, is shared on purpose
     * and keeps its mode.
     */
    public static void restrict(Path directory, String glob) throws IOException {
        if (!isPosix(directory) || !Files.isDirectory(directory)) {
            return;
        }
        try (DirectoryStream<Path> files = Files.newDirectoryStream(directory, glob)) {
            for (Path file : files) {
                try {
                    if (Files.isRegularFile(file)) {
                        Files.setPosixFilePermissions(file, FILE);
                    }
                } catch (NoSuchFileException e) {
                    // Another process that shares the directory has sent and deleted it.
                }
            }
        }
        if (!isSticky(directory)) {
            Files.setPosixFilePermissions(directory, DIRECTORY);
        }
    }

    private static boolean isSticky(Path directory) throws IOException {
        return directory.getFileSystem().supportedFileAttributeViews().contains("unix")
                && ((Integer) Files.getAttribute(directory, "unix:mode") & STICKY) != 0;
    }

    private static FileAttribute<?>[] mode(Path path, Set<PosixFilePermission> permissions) {
        return isPosix(path)
                ? new FileAttribute<?>[] {PosixFilePermissions.asFileAttribute(permissions)}
                : new FileAttribute<?>[0];
    }

    private static boolean isPosix(Path path) {
        return path.getFileSystem().supportedFileAttributeViews().contains("posix");
    }
}
