package io.meridian.config;

import static io.meridian.config.KeyValues.bytes;

import java.util.Map;

/**
 * A condition of a {@link Transaction} on a field of a {@link KeyEntry}. The numbers of an absent key are zero, and no condition on its
 * value holds. Immutable.
 */
public final class Compare {
  /** The field of the key is on the left side. */
  public enum Operator {
    /** {@code ==} */
    EQUAL,
    /** {@code !=} */
    NOT_EQUAL,
    /** {@code <} */
    LESS,
    /** {@code >} */
    GREATER
  }

  final Map<String, Object> json;

  private Compare(byte[] key, Operator operator, String target, String field, String operand) {
    json = KeyRange.of(key).json(Map.of("target", target, "result", operator.name(), field, operand));
  }

  /** Compares the value, byte by byte. */
  public static Compare value(String key, Operator operator, String value) {
    return value(KeyText.encode(key), operator, bytes(value));
  }

  /** Like {@link #value(String, Operator, String)}. */
  public static Compare value(byte[] key, Operator operator, byte[] value) {
    return new Compare(key, operator, "VALUE", "value", KeyRange.encoded(value));
  }

  /** Compares the revision of the last change. */
  public static Compare revision(String key, Operator operator, long revision) {
    return revision(KeyText.encode(key), operator, revision);
  }

  /** Like {@link #revision(String, Operator, long)}. */
  public static Compare revision(byte[] key, Operator operator, long revision) {
    return new Compare(key, operator, "MOD", "mod_revision", Long.toString(revision));
  }

  /** Compares the revision at which the key was created. */
  public static Compare createRevision(String key, Operator operator, long revision) {
    return createRevision(KeyText.encode(key), operator, revision);
  }

  /** Like {@link #createRevision(String, Operator, long)}. */
  public static Compare createRevision(byte[] key, Operator operator, long revision) {
    return new Compare(key, operator, "CREATE", "create_revision", Long.toString(revision));
  }

  /** Compares the number of writes since the key was created. */
  public static Compare version(String key, Operator operator, long version) {
    return version(KeyText.encode(key), operator, version);
  }

  /** Like {@link #version(String, Operator, long)}. */
  public static Compare version(byte[] key, Operator operator, long version) {
    return new Compare(key, operator, "VERSION", "version", Long.toString(version));
  }
}
