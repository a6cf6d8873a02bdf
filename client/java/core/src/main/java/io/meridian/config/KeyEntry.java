package io.meridian.config;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.Map;

/** A key with its value. Immutable. */
public final class KeyEntry {
  /** Not copied inside the library. */
  final byte[] rawKey;

  /** Set only in events, and null otherwise. A further component of {@link KeyEvent} would break record patterns. */
  final KeyEntry previous;

  private final byte[] value;
  private final long revision;
  private final long createRevision;
  private final long version;
  private final long lease;

  KeyEntry(byte[] key, byte[] value, long revision, long createRevision, long version, long lease) {
    this(key, value, revision, createRevision, version, lease, null);
  }

  private KeyEntry(byte[] key, byte[] value, long revision, long createRevision, long version, long lease, KeyEntry previous) {
    this.previous = previous;
    rawKey = key;
    this.value = value;
    this.revision = revision;
    this.createRevision = createRevision;
    this.version = version;
    this.lease = lease;
  }

  /** Reads the JSON of etcd's gateway, which omits fields that are zero or empty. */
  static KeyEntry of(String json) {
    Map<String, String> fields = Json.members(json);
    return new KeyEntry(
        Base64.getDecoder().decode(Json.text(fields.get("key"))),
        Base64.getDecoder().decode(Json.text(fields.get("value"))),
        Json.number(fields.get("mod_revision")),
        Json.number(fields.get("create_revision")),
        Json.number(fields.get("version")),
        Json.number(fields.get("lease")));
  }

  KeyEntry withPrevious(KeyEntry before) {
    return new KeyEntry(rawKey, value, revision, createRevision, version, lease, before);
  }

  /** The reverse of {@link #of}. */
  Map<String, String> json() {
    return Map.of(
        "key", KeyRange.encoded(rawKey), "value", KeyRange.encoded(value), "mod_revision", Long.toString(revision),
        "create_revision", Long.toString(createRevision), "version", Long.toString(version), "lease", Long.toString(lease));
  }

  /** The key as UTF-8. Invalid bytes become lone surrogates, so all calls accept the text as the same key. */
  public String key() {
    return KeyText.decode(rawKey);
  }

  /** The key. */
  public byte[] keyBytes() {
    return rawKey.clone();
  }

  /** The value as UTF-8. */
  public String text() {
    return new String(value, StandardCharsets.UTF_8);
  }

  /** The value. */
  public byte[] value() {
    return value.clone();
  }

  /** The revision of the last change. */
  public long revision() {
    return revision;
  }

  /** The revision at which the key was created. */
  public long createRevision() {
    return createRevision;
  }

  /** The number of writes since the key was created. */
  public long version() {
    return version;
  }

  /** The {@link Lease#id} with which the key ends; zero if there is none. */
  public long lease() {
    return lease;
  }

  @Override
  public boolean equals(Object object) {
    return object instanceof KeyEntry other
        && revision == other.revision
        && createRevision == other.createRevision
        && version == other.version
        && lease == other.lease
        && Arrays.equals(rawKey, other.rawKey)
        && Arrays.equals(value, other.value);
  }

  @Override
  public int hashCode() {
    return 31 * Arrays.hashCode(rawKey) + Long.hashCode(revision);
  }

  /** Omits the value. */
  @Override
  public String toString() {
    return key() + " at revision " + revision;
  }
}
