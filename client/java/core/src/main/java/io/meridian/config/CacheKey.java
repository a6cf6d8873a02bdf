package io.meridian.config;

import java.io.IOException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.SecureRandom;
import java.util.Arrays;
import java.util.List;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.SecretKeySpec;

/**
 * The key of a cache folder, which all programs that use the folder share.
 *
 * <p>It is beside the folder ({@code FOLDER.key}), so that a copy of the folder does not contain it. If the folder is a volume of its
 * own, or the one above cannot be written or is open to other users, the key is in the folder.
 */
final class CacheKey {
  private static final int KEY_BYTES = 32;
  private static final int NONCE_BYTES = 12;
  private static final int TAG_BITS = 128;
  private static final SecureRandom RANDOM = new SecureRandom();

  private final SecretKeySpec key;

  private CacheKey(byte[] bytes) {
    key = new SecretKeySpec(bytes, "AES");
  }

  /** Returns null if the folder has no key. */
  static CacheKey read(CacheFolder folder) throws IOException {
    for (Path path : places(folder)) {
      try {
        byte[] bytes = Files.readAllBytes(path);
        if (bytes.length != KEY_BYTES) {
          throw new IOException("the key of the cache is damaged: " + path);
        }
        return new CacheKey(bytes);
      } catch (NoSuchFileException missing) {
        // It can be in the other place.
      }
    }
    return null;
  }

  static CacheKey readOrCreate(CacheFolder folder) throws IOException {
    CacheKey known = read(folder);
    if (known != null) {
      return known;
    }
    IOException last = null;
    for (Path path : places(folder)) {
      try {
        create(path);
        return read(folder);
      } catch (IOException error) {
        last = error;
      }
    }
    throw last;
  }

  private static List<Path> places(CacheFolder chosen) throws IOException {
    Path folder = chosen.path();
    Path inside = folder.resolve("cache.key");
    if (chosen.isPrivate() || !Files.isDirectory(folder)) {
      return List.of(inside);
    }
    Path real = folder.toRealPath();
    Path above = real.getParent();
    if (above == null || !volume(above).equals(volume(real))) {
      return List.of(inside);
    }
    return List.of(above.resolve(real.getFileName() + ".key"), inside);
  }

  private static Object volume(Path path) throws IOException {
    boolean isUnix = path.getFileSystem().supportedFileAttributeViews().contains("unix");
    return isUnix ? Files.getAttribute(path, "unix:dev") : path.getRoot();
  }

  /** Creates a key, unless another program does so at the same time. */
  private static void create(Path path) throws IOException {
    byte[] bytes = new byte[KEY_BYTES];
    RANDOM.nextBytes(bytes);
    Path temporary = path.resolveSibling(path.getFileName() + "." + Long.toHexString(RANDOM.nextLong()) + ".new");
    CacheFile.writeNew(temporary, bytes);
    try {
      // A link appears with its whole content, and never replaces an existing file.
      Files.createLink(path, temporary);
      CacheFile.flushFolder(path.toAbsolutePath().getParent());
    } catch (FileAlreadyExistsException other) {
      // Another program was faster.
    } finally {
      Files.delete(temporary);
    }
  }

  /** Encrypts content. Under another name than that of its file it cannot be decrypted. */
  byte[] seal(byte[] name, byte[] content) throws GeneralSecurityException {
    byte[] nonce = new byte[NONCE_BYTES];
    RANDOM.nextBytes(nonce);
    byte[] sealed = cipher(Cipher.ENCRYPT_MODE, nonce, name).doFinal(content);
    byte[] result = Arrays.copyOf(nonce, NONCE_BYTES + sealed.length);
    System.arraycopy(sealed, 0, result, NONCE_BYTES, sealed.length);
    return result;
  }

  byte[] open(byte[] name, byte[] sealed) throws GeneralSecurityException {
    byte[] nonce = Arrays.copyOf(sealed, NONCE_BYTES);
    return cipher(Cipher.DECRYPT_MODE, nonce, name).doFinal(sealed, NONCE_BYTES, Math.max(0, sealed.length - NONCE_BYTES));
  }

  private Cipher cipher(int mode, byte[] nonce, byte[] name) throws GeneralSecurityException {
    Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding");
    cipher.init(mode, key, new GCMParameterSpec(TAG_BITS, nonce));
    cipher.updateAAD(name);
    return cipher;
  }
}
