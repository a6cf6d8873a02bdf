package io.meridian.config;

import static io.meridian.config.KeyValues.bytes;

import java.util.Map;

/** A step of a {@link Transaction}. Immutable. */
public final class Operation {
  final Map<String, Object> json;

  /** Null unless it is a range or a count. */
  final KeyQuery query;

  private Operation(String kind, KeyRange keys, Map<String, ?> fields) {
    json = Map.of(kind, keys.json(fields));
    query = null;
  }

  private Operation(KeyQuery query) {
    json = Map.of("request_range", query.range.json(query.options));
    this.query = query;
  }

  /** Writes a key. */
  public static Operation put(String key, String value) {
    return put(KeyText.encode(key), bytes(value));
  }

  /** Like {@link #put(String, String)}. */
  public static Operation put(byte[] key, byte[] value) {
    return new Operation("request_put", KeyRange.of(key), Map.of("value", KeyRange.encoded(value)));
  }

  /** Writes a key that is deleted when a lease ends. */
  public static Operation put(String key, String value, Lease lease) {
    return put(KeyText.encode(key), bytes(value), lease);
  }

  /** Like {@link #put(String, String, Lease)}. */
  public static Operation put(byte[] key, byte[] value, Lease lease) {
    return new Operation("request_put", KeyRange.of(key), Map.of("value", KeyRange.encoded(value), "lease", Long.toString(lease.id())));
  }

  /** Deletes a key. */
  public static Operation delete(String key) {
    return delete(KeyText.encode(key));
  }

  /** Like {@link #delete(String)}. */
  public static Operation delete(byte[] key) {
    return new Operation("request_delete_range", KeyRange.of(key), Map.of());
  }

  /** Deletes all keys with a prefix, which must not be empty. */
  public static Operation deletePrefix(String prefix) {
    return deletePrefix(KeyText.encode(prefix));
  }

  /** Like {@link #deletePrefix(String)}. */
  public static Operation deletePrefix(byte[] prefix) {
    return new Operation("request_delete_range", KeyRange.toDelete(prefix), Map.of());
  }

  /** Deletes the keys from {@code start} to before {@code end}, which must not be empty. */
  public static Operation deleteRange(String start, String end) {
    return deleteRange(KeyText.encode(start), KeyText.encode(end));
  }

  /** Like {@link #deleteRange(String, String)}. */
  public static Operation deleteRange(byte[] start, byte[] end) {
    return new Operation("request_delete_range", KeyRange.toDelete(start, end), Map.of());
  }

  /** Reads keys, as the earlier operations have left them. It adds to {@link Transaction.Result#ranges}. */
  public static Operation range(KeyQuery query) {
    return new Operation(query);
  }

  /** Like {@link #range}, but the result contains no entries. */
  public static Operation count(KeyQuery query) {
    return new Operation(query.countOnly());
  }

  /** Reads a key, as the earlier operations have left it. */
  public static Operation get(String key) {
    return get(KeyText.encode(key));
  }

  /** Like {@link #get(String)}. */
  public static Operation get(byte[] key) {
    return new Operation("request_range", KeyRange.of(key), Map.of());
  }
}
