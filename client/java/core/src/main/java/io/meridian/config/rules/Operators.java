package io.meridian.config.rules;

import io.meridian.config.rules.Interpreter.Call;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Function;

/** The operators. As in the conditions of members, a test of a value of another type is false. */
final class Operators {
  /** An operator for two numbers. */
  interface Numeric {
    Object apply(double left, double right);
  }

  private Operators() {}

  static Interpreter.Operator ofNumbers(Numeric operator) {
    return (arguments, attributes) ->
        arguments[0].run(attributes) instanceof Double left && arguments[1].run(attributes) instanceof Double right
            ? operator.apply(left, right)
            : false;
  }

  static boolean areEqual(Call[] arguments, Function<String, Object> attributes) {
    return Objects.equals(arguments[0].run(attributes), arguments[1].run(attributes));
  }

  static boolean isTruthy(Object value) {
    if (value instanceof Boolean holds) {
      return holds;
    }
    return value != null && !value.equals("") && !value.equals(0.0) && !(value instanceof List<?> items && items.isEmpty());
  }

  /** Searches a text or a list for a text. */
  static Object contains(Call[] arguments, Function<String, Object> attributes) {
    String part = (String) arguments[0].run(attributes);
    Object within = arguments[1].run(attributes);
    return within instanceof String text ? text.contains(part) : within instanceof List<?> items && hasText(items, part);
  }

  private static boolean hasText(List<?> items, String text) {
    for (Object item : items) {
      if (text.equals(Values.compared(item))) {
        return true;
      }
    }
    return false;
  }

  /** Only these values are hashed, because lists and maps can contain themselves. */
  static boolean isScalar(Object value) {
    return value instanceof String || value instanceof Number || value instanceof Boolean;
  }

  static Object startsWith(Call[] arguments, Function<String, Object> attributes) {
    return arguments[0].run(attributes) instanceof String text && text.startsWith((String) arguments[1].run(attributes));
  }

  static Object endsWith(Call[] arguments, Function<String, Object> attributes) {
    return arguments[0].run(attributes) instanceof String text && text.endsWith((String) arguments[1].run(attributes));
  }

  static Object concatenate(Call[] arguments, Function<String, Object> attributes) {
    StringBuilder text = new StringBuilder(64);
    for (int at = 0; at < arguments.length; at++) {
      Object part = arguments[at].run(attributes);
      if (part instanceof String piece) {
        text.append(piece);
      } else if (part instanceof Double number && number == number.longValue()) {
        text.append(number.longValue());
      } else {
        throw new Inexact();
      }
    }
    return text.toString();
  }

  /** Uses a set, because segments have thousands of keys. */
  static Interpreter.Operator isOneOf(List<?> values) {
    Set<Object> set = new HashSet<>();
    for (Object value : values) {
      if (value instanceof List<?> || value instanceof Map<?, ?>) {
        throw new Inexact();
      }
      set.add(Variable.normalised(value));
    }
    return (arguments, attributes) -> {
      Object value = arguments[0].run(attributes);
      return isScalar(value) && set.contains(value);
    };
  }

  /** Has conditions and results in turn, and optionally a last result. */
  static Object choose(Call[] arguments, Function<String, Object> attributes) {
    int at = 0;
    for (; at + 1 < arguments.length; at += 2) {
      if (isTruthy(arguments[at].run(attributes))) {
        return arguments[at + 1].run(attributes);
      }
    }
    return at < arguments.length ? arguments[at].run(attributes) : null;
  }

  static Object all(Call[] arguments, Function<String, Object> attributes) {
    return firstThatIs(false, arguments, attributes);
  }

  static Object any(Call[] arguments, Function<String, Object> attributes) {
    return firstThatIs(true, arguments, attributes);
  }

  private static Object firstThatIs(boolean wanted, Call[] arguments, Function<String, Object> attributes) {
    Object value = null;
    for (int at = 0; at < arguments.length; at++) {
      value = arguments[at].run(attributes);
      if (isTruthy(value) == wanted) {
        break;
      }
    }
    return value;
  }
}
