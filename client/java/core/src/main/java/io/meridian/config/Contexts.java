package io.meridian.config;

import java.lang.reflect.Array;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Converts the contexts of flags to JSON values, so that the evaluator and members see the same. */
final class Contexts {
  private static final int DEPTH_MAX = 32;

  private Contexts() {}

  /** The attributes that have a value, sorted by name. */
  static Map<String, Object> attributes(Map<String, ?> context) {
    Map<String, Object> found = members(context, 0);
    found.values().removeIf(value -> value == null);
    return found;
  }

  /** Returns Map, List, String, Number, Boolean or null. Dates, UUIDs and other objects become texts. */
  static Object plain(Object value) {
    return value == null || value instanceof String ? value : plain(value, 1);
  }

  private static Object plain(Object value, int depth) {
    if (value == null || value instanceof String || value instanceof Boolean) {
      return value;
    } else if (value instanceof Number number) {
      // JSON has the shortest text of a float, which is another number as a double.
      return !Double.isFinite(number.doubleValue()) ? null : value instanceof Float ? Double.valueOf(value.toString()) : value;
    } else if (depth > DEPTH_MAX) {
      throw new MeridianException("INVALID_CONTEXT", "the context has more than " + DEPTH_MAX + " levels, or contains itself");
    } else if (value instanceof Map<?, ?> members) {
      return members(members, depth);
    }
    List<Object> items = new ArrayList<>();
    // A path is an iterable of paths.
    if (value instanceof Iterable<?> all && !(value instanceof java.nio.file.Path)) {
      all.forEach(item -> items.add(plain(item, depth + 1)));
    } else if (value.getClass().isArray()) {
      for (int at = 0; at < Array.getLength(value); at++) {
        items.add(plain(Array.get(value, at), depth + 1));
      }
    } else {
      return (value instanceof Date date ? Instant.ofEpochMilli(date.getTime()) : value).toString();
    }
    return items;
  }

  private static Map<String, Object> members(Map<?, ?> members, int depth) {
    Map<String, Object> found = new TreeMap<>();
    members.forEach((name, member) -> found.put(String.valueOf(name), plain(member, depth + 1)));
    return found;
  }
}
