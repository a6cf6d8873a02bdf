package io.meridian.config;

import java.io.ByteArrayOutputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.BufferUnderflowException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.AtomicMoveNotSupportedException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The file with the last valid content of a document, under the name of one tenant. It is replaced as a whole, so there is always a
 * complete old or new one.
 *
 * <p>The format is that of Meridian's Rust client and of {@code meridian agent}, so they can share a folder:
 *
 * <pre>
 *   FOLDER/&lt;first 32 hex digits of SHA-256(identity)&gt;.last
 *      0  "MERIDIAN", version 2 (u16)
 *     10  nonce (12 bytes), then with AES-256-GCM, and the name of the file as additional data:
 *           0  "MERIDIAN", version (u16): 1, or 3 if the document has binary secrets
 *          10  length of the identity, length of the document (u32)
 *          18  cluster (u64), revision, revision of the read (i64), time of writing in ms (u64)
 *          50  identity, document as JSON, in version 3 the pointers of binary secrets as JSON, SHA-256 of everything before
 * </pre>
 */
final class CacheFile {
  /** The content of a file, with the cluster that it is from; zero if unknown. */
  record Entry(long cluster, Content content) {}

  private static final byte[] MAGIC = "MERIDIAN".getBytes(StandardCharsets.US_ASCII);
  private static final int VERSION = 1;
  private static final int VERSION_SEALED = 2;
  private static final int VERSION_BINARY = 3;
  private static final int PREFIX_BYTES = 10;
  private static final int SUM_BYTES = 32;
  private static final int DOCUMENT_BYTES_MAX = 64 << 20;

  /** After this time, an unfinished file is that of a program that was killed. */
  private static final long UNFINISHED_MILLIS = 60_000;

  private static final int UNFINISHED_MAX = 1_000;

  /** The number of files that this process has written. */
  static final AtomicLong WRITES = new AtomicLong();

  /** Initialised by the first write, because the name service can be slow and reading does not need it. */
  private static final class Host {
    /** Distinguishes containers that share a folder: their processes have the same ids. */
    static final String ID =
        HexFormat.of().formatHex(Content.sha256(Settings.hostName(System::getenv).getBytes(StandardCharsets.UTF_8)), 0, 4);
  }

  /** As the program has named it. The file may be in a subfolder. */
  private final Path named;

  private final String name;
  private final byte[] identity;

  CacheFile(Path folder, String tenant, List<String> place) {
    this(folder, tenant, place, "");
  }

  /** {@code state} is the id of a state, if the file has one in place of a document; otherwise empty. */
  CacheFile(Path folder, String tenant, List<String> place, String state) {
    ByteArrayOutputStream parts = new ByteArrayOutputStream();
    append(parts, tenant);
    place.forEach(part -> append(parts, part));
    named = folder;
    identity = parts.toByteArray();
    name = HexFormat.of().formatHex(Content.sha256(identity), 0, 16) + (state.isEmpty() ? ".last" : "-" + state + ".state");
  }

  private static void append(ByteArrayOutputStream parts, String part) {
    byte[] text = part.getBytes(StandardCharsets.UTF_8);
    parts.writeBytes(ByteBuffer.allocate(4).putInt(text.length).array());
    parts.writeBytes(text);
  }

  String fileName() {
    return name;
  }

  Path path() {
    return CacheFolder.of(named).path().resolve(name);
  }

  void remove() throws IOException {
    Files.deleteIfExists(path());
  }

  /** Also true for a file that is ignored because others can write to its folder, so that reading says why. */
  boolean exists() {
    return Files.exists(path(), LinkOption.NOFOLLOW_LINKS) || Files.exists(named.resolve(name), LinkOption.NOFOLLOW_LINKS);
  }

  /** Reads the file. Exceptions say why it must not be used. */
  Entry read() throws IOException {
    CacheFolder folder = CacheFolder.of(named);
    Path file = folder.path().resolve(name);
    if (folder.isPrivate() && !Files.exists(file, LinkOption.NOFOLLOW_LINKS)) {
      throw new IOException(named.resolve(name) + " is ignored, because other users can write to its folder");
    }
    if (!Files.isRegularFile(file, LinkOption.NOFOLLOW_LINKS) || CacheFolder.isOpenToOthers(file)) {
      throw error("it is not a regular file, or other users can write to it");
    }
    folder.check();
    if (Files.size(file) > 2L * DOCUMENT_BYTES_MAX) {
      throw error("it is too large for a cache file");
    }
    byte[] bytes = Files.readAllBytes(file);
    byte[] prefix = prefix(VERSION_SEALED);
    if (bytes.length >= PREFIX_BYTES && Arrays.equals(bytes, 0, PREFIX_BYTES, prefix, 0, PREFIX_BYTES)) {
      CacheKey key = CacheKey.read(folder);
      if (key == null) {
        throw error("the key of the cache is missing");
      }
      try {
        bytes = key.open(name(), Arrays.copyOfRange(bytes, PREFIX_BYTES, bytes.length));
      } catch (GeneralSecurityException | IllegalArgumentException damaged) {
        throw error("the file is damaged, or encrypted with another key");
      }
    }
    try {
      return decode(bytes);
    } catch (BufferUnderflowException | IllegalArgumentException damaged) {
      throw error("the file is damaged: wrong lengths");
    }
  }

  private Entry decode(byte[] bytes) throws IOException {
    int end = bytes.length - SUM_BYTES;
    if (end < PREFIX_BYTES) {
      throw error("the file is truncated");
    }
    byte[] content = Arrays.copyOf(bytes, end);
    if (!Arrays.equals(content, 0, MAGIC.length, MAGIC, 0, MAGIC.length)) {
      throw error("it is not a cache file of Meridian");
    }
    ByteBuffer input = ByteBuffer.wrap(content).position(MAGIC.length);
    int version = input.getShort();
    if (version != VERSION && version != VERSION_BINARY) {
      throw error("it was written by another version of Meridian");
    }
    if (!MessageDigest.isEqual(Content.sha256(content), Arrays.copyOfRange(bytes, end, bytes.length))) {
      throw error("the file is damaged: wrong checksum");
    }
    int identityBytes = input.getInt();
    int documentBytes = input.getInt();
    long cluster = input.getLong();
    long revision = input.getLong();
    long readRevision = input.getLong();
    input.getLong();
    if (identityBytes != identity.length || !Arrays.equals(take(input, identityBytes), identity)) {
      throw error("it belongs to another tenant, document or instance");
    }
    String json = Json.compact(new String(take(input, documentBytes), StandardCharsets.UTF_8));
    List<String> binary = List.of();
    if (version == VERSION_BINARY) {
      String pointers = new String(take(input, input.remaining()), StandardCharsets.UTF_8);
      binary = Json.items(pointers).stream().map(Json::text).toList();
    }
    return new Entry(cluster, new Content(json, revision, readRevision, "", false, binary, ""));
  }

  private static byte[] take(ByteBuffer input, int count) {
    if (count < 0 || count > input.remaining()) {
      throw new BufferUnderflowException();
    }
    byte[] part = new byte[count];
    input.get(part);
    return part;
  }

  /** Replaces the file. Returns when it is on disk. */
  void write(Entry entry) throws IOException {
    if (entry.content().json().length() > DOCUMENT_BYTES_MAX) {
      throw error("documents larger than " + DOCUMENT_BYTES_MAX + " bytes are not cached");
    }
    CacheFolder folder = CacheFolder.of(named);
    Path file = folder.path().resolve(name);
    folder.create();
    folder.check();
    CacheKey key = CacheKey.readOrCreate(folder);
    ByteArrayOutputStream sealed = new ByteArrayOutputStream();
    sealed.writeBytes(prefix(VERSION_SEALED));
    try {
      sealed.writeBytes(key.seal(name(), encode(entry)));
    } catch (GeneralSecurityException impossible) {
      throw error("the file cannot be encrypted: " + impossible);
    }
    Path temporary = writeBeside(file, sealed.toByteArray());
    try {
      try {
        Files.move(temporary, file, StandardCopyOption.ATOMIC_MOVE, StandardCopyOption.REPLACE_EXISTING);
      } catch (AtomicMoveNotSupportedException other) {
        Files.move(temporary, file, StandardCopyOption.REPLACE_EXISTING);
      }
    } finally {
      Files.deleteIfExists(temporary);
    }
    flushFolder(folder.path());
  }

  /** Writes an unfinished file. If its name exists, this class of another class loader may be using it. */
  private Path writeBeside(Path file, byte[] bytes) throws IOException {
    for (int attempts = 0; attempts < UNFINISHED_MAX; attempts++) {
      Path path = temporary(file, WRITES.incrementAndGet());
      try {
        writeNew(path, bytes);
        return path;
      } catch (FileAlreadyExistsException other) {
        removeIfOld(path);
      }
    }
    throw error("the folder has too many unfinished files: remove those with the ending .new");
  }

  private static void removeIfOld(Path path) throws IOException {
    try {
      long age = System.currentTimeMillis() - Files.getLastModifiedTime(path).toMillis();
      if (age > UNFINISHED_MILLIS) {
        Files.deleteIfExists(path);
      }
    } catch (NoSuchFileException finished) {
      // Its program has renamed it meanwhile.
    }
  }

  static Path temporary(Path file, long number) {
    return file.resolveSibling(file.getFileName() + "." + Host.ID + "-" + ProcessHandle.current().pid() + "-" + number + ".new");
  }

  private byte[] encode(Entry entry) throws IOException {
    Content content = entry.content();
    byte[] json = content.bytes();
    ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    DataOutputStream output = new DataOutputStream(bytes);
    output.write(prefix(content.binary().isEmpty() ? VERSION : VERSION_BINARY));
    output.writeInt(identity.length);
    output.writeInt(json.length);
    output.writeLong(entry.cluster());
    output.writeLong(content.revision());
    output.writeLong(content.readRevision());
    output.writeLong(System.currentTimeMillis());
    output.write(identity);
    output.write(json);
    if (!content.binary().isEmpty()) {
      output.write(Json.write(content.binary()).getBytes(StandardCharsets.UTF_8));
    }
    output.write(Content.sha256(bytes.toByteArray()));
    return bytes.toByteArray();
  }

  private static byte[] prefix(int version) {
    return ByteBuffer.allocate(PREFIX_BYTES).put(MAGIC).putShort((short) version).array();
  }

  private byte[] name() {
    return name.getBytes(StandardCharsets.UTF_8);
  }

  IOException error(String reason) {
    return new IOException(path() + ": " + reason);
  }

  /** Creates a file that only its owner can access, and flushes it. */
  static void writeNew(Path path, byte[] bytes) throws IOException {
    Set<StandardOpenOption> options = Set.of(StandardOpenOption.CREATE_NEW, StandardOpenOption.WRITE);
    try (FileChannel channel = FileChannel.open(path, options, CacheFolder.ownerOnly(path, "rw-------"))) {
      ByteBuffer left = ByteBuffer.wrap(bytes);
      while (left.hasRemaining()) {
        channel.write(left);
      }
      channel.force(true);
    } catch (FileAlreadyExistsException other) {
      throw other;
    } catch (IOException error) {
      Files.deleteIfExists(path);
      throw error;
    }
  }

  /** Flushes the names in a folder, so that a renamed file survives a power failure. Windows cannot do this. */
  static void flushFolder(Path folder) throws IOException {
    if (CacheFolder.hasPermissions(folder)) {
      try (FileChannel channel = FileChannel.open(folder, StandardOpenOption.READ)) {
        channel.force(true);
      } catch (NoSuchFileException removed) {
        throw new IOException(folder + " was removed", removed);
      }
    }
  }
}
