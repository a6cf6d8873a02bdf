package io.meridian.config.rules;

import io.meridian.config.rules.Interpreter.Call;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.function.Predicate;

/** The operator {@code var} as members read it: an attribute whose name is the whole path has precedence over a nested one. */
final class Variable implements Interpreter.Operator {
  private final String path;
  private final String[] steps;
  private final boolean isTargetingKey;
  private final BiConsumer<String, String> warn;

  Variable(String path, BiConsumer<String, String> warn) {
    // Names in programs are mostly literals, which are then compared by identity.
    this.path = path.intern();
    steps = path.split("\\.", -1);
    isTargetingKey = path.equals(Values.TARGETING_KEY);
    this.warn = warn;
  }

  static Interpreter.Operator of(String path, BiConsumer<String, String> warn) {
    if (path.equals("$flagd.timestamp")) {
      return (arguments, attributes) -> (double) (System.currentTimeMillis() / 1_000);
    } else if (path.isEmpty() || path.startsWith("$flagd")) {
      throw new Inexact();
    }
    return new Variable(path, warn);
  }

  /** Numbers are compared as objects of the class Double, for which -0.0 is not 0.0. */
  static Object normalised(Object value) {
    return value instanceof Number number ? (Object) (number.doubleValue() + 0.0) : value;
  }

  @Override
  public Object apply(Call[] arguments, Function<String, Object> attributes) {
    Object value = find(attributes);
    if (value instanceof String) {
      return value;
    }

    String key = isTargetingKey ? Values.keyText(value) : null;
    Object plain = key != null ? key : normalised(Values.compared(value));
    if (plain instanceof Double number && Math.abs(number) > Values.WHOLE_MAX) {
      warn.accept(path, "an integer above 2^53 is rounded and identifies nobody; pass an id as text");
    }
    return plain;
  }

  /** The operator {@code passes}. A numeric targeting key can also pass as text. */
  Interpreter.Operator passes(Predicate<Object> test) {
    return (arguments, attributes) -> {
      Object value = Values.plain(find(attributes));
      if (!isTargetingKey || !(value instanceof Number)) {
        return value != null && test.test(value);
      }
      String key = Values.keyText(value);
      return test.test(Values.exactKey(value)) || key != null && test.test(key);
    };
  }

  private Object find(Function<String, Object> context) {
    Object value = context.apply(path);
    if (value != null || steps.length == 1) {
      return value == Interpreter.NULL ? null : value;
    }

    value = context.apply(steps[0]);
    for (int at = 1; at < steps.length && value != null; at++) {
      Object holder = Values.plain(value);
      if (holder instanceof String && holder != value) {
        warn.accept(path, "it cannot be read from a " + value.getClass().getName() + "; pass a map or an accessible record");
      }
      value = holder instanceof Map<?, ?> members ? member(members, steps[at]) : holder instanceof List<?> items ? element(items, steps[at]) : null;
    }
    return value;
  }

  /** The keys can be numbers or enums, for which {@code get} with a text would fail. */
  private static Object member(Map<?, ?> members, String name) {
    for (Map.Entry<?, ?> entry : members.entrySet()) {
      if (name.equals(String.valueOf(entry.getKey()))) {
        return entry.getValue();
      }
    }
    return null;
  }

  private static Object element(List<?> items, String step) {
    int index = step.matches("\\+?[0-9]{1,9}") ? Integer.parseInt(step) : items.size();
    return index < items.size() ? items.get(index) : null;
  }
}
