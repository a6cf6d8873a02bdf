package io.meridian.config.rules;

import io.meridian.config.rules.Interpreter.Call;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/** The operator {@code var} as members read it: an attribute whose name is the whole path has precedence over a nested one. */
final class Variable implements Interpreter.Operator {
  private final String path;
  private final String[] steps;
  private final boolean isTargetingKey;

  /** For a path that ends with {@code .0}, with which members test for a list with elements; otherwise null. */
  private final Variable list;

  private Variable(String path) {
    // Names in programs are mostly literals, which are then compared by identity.
    this.path = path.intern();
    steps = path.split("\\.", -1);
    isTargetingKey = path.equals("targetingKey");
    list = path.endsWith(".0") ? new Variable(path.substring(0, path.length() - 2)) : null;
  }

  static Interpreter.Operator of(String path) {
    if (path.equals("$flagd.timestamp")) {
      return (arguments, attributes) -> (double) (System.currentTimeMillis() / 1_000);
    } else if (path.isEmpty() || path.startsWith("$flagd")) {
      throw new Inexact();
    }
    return new Variable(path);
  }

  /** Numbers are compared as objects of the class Double, for which -0.0 is not 0.0. */
  static Object normalised(Object value) {
    return value instanceof Number number ? (Object) (number.doubleValue() + 0.0) : value;
  }

  @Override
  public Object apply(Call[] arguments, Function<String, Object> attributes) {
    Object value = find(attributes);
    // The logic expects a text as the targeting key, and a list whose first element is not null.
    boolean isUnexpected =
        value == null
            ? list != null && list.find(attributes) instanceof List<?> items && !items.isEmpty()
            : isTargetingKey && !(value instanceof String);
    if (isUnexpected) {
      throw new Inexact();
    }
    return normalised(value);
  }

  private Object find(Function<String, Object> context) {
    Object value = context.apply(path);
    if (value != null || steps.length == 1) {
      return value;
    }
    value = context.apply(steps[0]);
    for (int at = 1; at < steps.length && value != null; at++) {
      value = value instanceof Map<?, ?> members ? members.get(steps[at]) : value instanceof List<?> items ? element(items, steps[at]) : null;
    }
    return value;
  }

  private static Object element(List<?> items, String step) {
    int index = step.matches("\\+?[0-9]{1,9}") ? Integer.parseInt(step) : items.size();
    return index < items.size() ? items.get(index) : null;
  }
}
