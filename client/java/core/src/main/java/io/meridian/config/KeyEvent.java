package io.meridian.config;

/**
 * A change of a key.
 *
 * @param type what has happened
 * @param entry the key with its new value. After a deletion, it has only the key and the revision
 */
public record KeyEvent(Type type, KeyEntry entry) {
  /** The kinds of changes. */
  public enum Type {
    /** The key was created or written. */
    PUT,
    /** The key was deleted, or its lease has ended. */
    DELETE
  }

  static KeyEvent deletion(byte[] key, long revision) {
    return new KeyEvent(Type.DELETE, new KeyEntry(key, new byte[0], revision, 0, 0, 0));
  }

  /** The key as UTF-8. */
  public String key() {
    return entry.key();
  }

  /** The revision of the change. */
  public long revision() {
    return entry.revision();
  }
}
