package io.meridian.config;

import static io.meridian.config.KeyValues.bytes;

import java.util.Map;

/** A step of a {@link Transaction}. Immutable. */
public final class Operation {
  final Map<String, Object> json;

  private Operation(String kind, KeyRange keys, Map<String, ?> fields) {
    json = Map.of(kind, keys.json(fields));
  }

  /** Writes a key. */
  public static Operation put(String key, String value) {
    return put(bytes(key), bytes(value));
  }

  /** Like {@link #put(String, String)}. */
  public static Operation put(byte[] key, byte[] value) {
    return new Operation("request_put", KeyRange.of(key), Map.of("value", KeyRange.encoded(value)));
  }

  /** Writes a key that is deleted when a lease ends. */
  public static Operation put(String key, String value, Lease lease) {
    return put(bytes(key), bytes(value), lease);
  }

  /** Like {@link #put(String, String, Lease)}. */
  public static Operation put(byte[] key, byte[] value, Lease lease) {
    return new Operation("request_put", KeyRange.of(key), Map.of("value", KeyRange.encoded(value), "lease", Long.toString(lease.id())));
  }

  /** Deletes a key. */
  public static Operation delete(String key) {
    return delete(bytes(key));
  }

  /** Like {@link #delete(String)}. */
  public static Operation delete(byte[] key) {
    return new Operation("request_delete_range", KeyRange.of(key), Map.of());
  }

  /** Deletes all keys with a prefix, which must not be empty. */
  public static Operation deletePrefix(String prefix) {
    return deletePrefix(bytes(prefix));
  }

  /** Like {@link #deletePrefix(String)}. */
  public static Operation deletePrefix(byte[] prefix) {
    return new Operation("request_delete_range", KeyRange.toDelete(prefix), Map.of());
  }

  /** Reads a key, as the earlier operations have left it. */
  public static Operation get(String key) {
    return get(bytes(key));
  }

  /** Like {@link #get(String)}. */
  public static Operation get(byte[] key) {
    return new Operation("request_range", KeyRange.of(key), Map.of());
  }
}
