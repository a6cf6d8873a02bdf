package io.meridian.config;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.attribute.FileAttribute;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/**
 * The folder that has the files of a cache, and that no other user can change.
 *
 * @param isPrivate whether it is the subfolder {@code meridian-UID} of a folder that others can write to, as volumes of Kubernetes are
 */
record CacheFolder(Path path, boolean isPrivate) {
  private static final String RECORDS = "tenants";

  /** Initialised at the first use of a cache. */
  private static final class User {
    /** The effective user of this process; empty if the system does not tell it. */
    static final String ID = read();

    private static String read() {
      Path process = Path.of("/proc/self/status");
      try {
        // The line has the real user, and then the effective one.
        return Files.readAllLines(process).stream().filter(line -> line.startsWith("Uid:")).findFirst().orElseThrow().split("\\s+")[2];
      } catch (IOException | RuntimeException notLinux) {
        return ownerOfNewFile();
      }
    }

    private static String ownerOfNewFile() {
      try {
        Path file = Files.createTempFile("meridian", null);
        try {
          return owner(file);
        } finally {
          Files.delete(file);
        }
      } catch (IOException unknown) {
        return "";
      }
    }
  }

  /** Chooses the folder for the one that the program has named. Neither has to exist. */
  static CacheFolder of(Path named) {
    try {
      if (Files.isDirectory(named) && isWritableByOthers(named) && !User.ID.isEmpty()) {
        return new CacheFolder(named.resolve("meridian-" + User.ID), true);
      }
    } catch (IOException unreadable) {
      // Reading and writing report it.
    }
    return new CacheFolder(named, false);
  }

  void create() throws IOException {
    if (!Files.isDirectory(path)) {
      Files.createDirectories(path, ownerOnly(path, "rwx------"));
    }
  }

  /** The names of the records of {@link Tenancy}. */
  List<String> records() throws IOException {
    try (Stream<Path> files = Files.list(path.resolve(RECORDS))) {
      return files.map(file -> file.getFileName().toString()).toList();
    } catch (NoSuchFileException none) {
      return List.of();
    } catch (UncheckedIOException error) {
      throw error.getCause();
    }
  }

  /** Creates a record, unless it exists. */
  void addRecord(String name) throws IOException {
    create();
    check();
    Path records = Files.createDirectories(path.resolve(RECORDS), ownerOnly(path, "rwx------"));
    try {
      CacheFile.writeNew(records.resolve(name), new byte[0]);
      CacheFile.flushFolder(records);
    } catch (FileAlreadyExistsException known) {
      // An earlier write has created it.
    }
  }

  /** Fails if another user could have written the files. */
  void check() throws IOException {
    // Other users can create the private folder first, or a link in its place.
    if (isPrivate && (Files.isSymbolicLink(path) || !owner(path).equals(User.ID) || isWritableByOthers(path))) {
      throw new IOException(path + " is a link, belongs to another user, or others can write to it: remove it");
    }
    if (isOpenToOthers(path)) {
      throw new IOException(path + " belongs to another user, or others can write to it: select a subfolder that does not exist yet");
    }
  }

  static boolean isOpenToOthers(Path path) throws IOException {
    return isWritableByOthers(path) || !owner(path).isEmpty() && !User.ID.isEmpty() && isForeign(owner(path), User.ID);
  }

  private static boolean isWritableByOthers(Path path) throws IOException {
    Set<PosixFilePermission> found = hasPermissions(path) ? Files.getPosixFilePermissions(path) : Set.of();
    return found.contains(PosixFilePermission.GROUP_WRITE) || found.contains(PosixFilePermission.OTHERS_WRITE);
  }

  /** Empty if the file system has no numbers of users. */
  private static String owner(Path path) throws IOException {
    boolean isUnix = path.getFileSystem().supportedFileAttributeViews().contains("unix");
    return isUnix ? Integer.toUnsignedString((Integer) Files.getAttribute(path, "unix:uid")) : "";
  }

  /** Root can have a reason to use a folder of another user, such as one of the host in a container. */
  static boolean isForeign(String owner, String own) {
    return !own.equals("0") && !owner.equals("0") && !owner.equals(own);
  }

  static boolean hasPermissions(Path path) {
    return path.getFileSystem().supportedFileAttributeViews().contains("posix");
  }

  static FileAttribute<?>[] ownerOnly(Path path, String permissions) {
    return hasPermissions(path)
        ? new FileAttribute<?>[] {PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString(permissions))}
        : new FileAttribute<?>[0];
  }
}
