package io.meridian.config;

import io.meridian.config.rules.Interpreter;
import io.meridian.config.rules.Values;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Reads the contexts of flags, so that the evaluator and members see the same. */
final class Contexts {
  private static final int DEPTH_MAX = 32;

  private Contexts() {}

  /** An attribute for the evaluator. */
  static Object attribute(Map<String, ?> context, String name) {
    Object value = context.get(name);
    return value == null && isPath(name) && context.containsKey(name) ? Interpreter.NULL : value;
  }

  /** The attributes for a member, sorted by name. */
  static Map<String, Object> attributes(Map<String, ?> context) {
    Map<String, Object> found = members(context, 0);
    found.entrySet().removeIf(entry -> entry.getValue() == null && !isPath(entry.getKey()));
    found.computeIfPresent(Values.TARGETING_KEY, (name, key) -> Values.exactKey(key));
    return found;
  }

  /** Such an attribute hides a nested one, even if it is null. */
  private static boolean isPath(String name) {
    return name.indexOf('.') >= 0;
  }

  private static Object json(Object given, int depth) {
    if (depth > DEPTH_MAX) {
      throw new MeridianException("INVALID_CONTEXT", "the context has more than " + DEPTH_MAX + " levels, or contains itself");
    }

    Object value = Values.plain(given);
    if (value instanceof List<?> all) {
      List<Object> items = new ArrayList<>();
      all.forEach(item -> items.add(json(item, depth + 1)));
      return items;
    }
    return value instanceof Map<?, ?> members ? members(members, depth) : value;
  }

  private static Map<String, Object> members(Map<?, ?> members, int depth) {
    Map<String, Object> found = new TreeMap<>();
    members.forEach((name, member) -> found.put(String.valueOf(name), json(member, depth + 1)));
    return found;
  }
}
