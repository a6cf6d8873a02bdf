package io.meridian.config;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;

/**
 * One key, or all from {@code first} to before {@code end}.
 *
 * @param end empty for one key; one zero byte for no end
 * @param name for the log
 */
record KeyRange(byte[] first, byte[] end, String name) {
  static KeyRange of(byte[] key) {
    if (key.length == 0) {
      throw new MeridianException(MeridianException.INVALID_ARGUMENT, "a key cannot be empty");
    }
    return new KeyRange(key.clone(), new byte[0], "key " + new String(key, StandardCharsets.UTF_8));
  }

  static KeyRange ofPrefix(byte[] prefix) {
    int length = prefix.length;
    while (length > 0 && prefix[length - 1] == (byte) 0xff) {
      length--;
    }
    byte[] end = Arrays.copyOf(prefix, length);
    if (length > 0) {
      end[length - 1]++;
    }
    String name = "keys " + new String(prefix, StandardCharsets.UTF_8) + "*";
    return new KeyRange(prefix.length == 0 ? new byte[1] : prefix.clone(), length == 0 ? new byte[1] : end, name);
  }

  /** An empty end means no end. */
  static KeyRange between(byte[] start, byte[] end) {
    String name = "keys from " + new String(start, StandardCharsets.UTF_8) + " to " + new String(end, StandardCharsets.UTF_8);
    return new KeyRange(start.length == 0 ? new byte[1] : start.clone(), end.length == 0 ? new byte[1] : end.clone(), name);
  }

  static KeyRange toDelete(byte[] start, byte[] end) {
    KeyValues.require(end.length > 0, "a range to delete needs an end");
    return between(start, end);
  }

  static KeyRange toDelete(byte[] prefix) {
    if (prefix.length == 0) {
      throw new MeridianException(MeridianException.INVALID_ARGUMENT, "an empty prefix would delete all keys; name a prefix");
    }
    return ofPrefix(prefix);
  }

  /** The rest of the range behind a key. */
  KeyRange after(byte[] key) {
    return new KeyRange(Arrays.copyOf(key, key.length + 1), end, name);
  }

  /** The fields of a request to etcd's gateway, with further ones. */
  Map<String, Object> json(Map<String, ?> others) {
    Map<String, Object> fields = new HashMap<>(others);
    fields.put("key", encoded(first));
    if (end.length > 0) {
      fields.put("range_end", encoded(end));
    }
    return fields;
  }

  static String encoded(byte[] bytes) {
    return Base64.getEncoder().encodeToString(bytes);
  }
}
