package io.meridian.config;

import java.util.Optional;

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

  /** The previous entry may be null. */
  KeyEvent withPrevious(KeyEntry previous) {
    return previous == null ? this : new KeyEvent(type, entry.withPrevious(previous));
  }

  /**
   * The entry before the change. It is empty for a new key, and if a compaction has removed that
   * entry. A {@link KeyWatch} has it only with {@link KeyValues#withPrevious}.
   */
  public Optional<KeyEntry> previous() {
    return Optional.ofNullable(entry.previous);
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
