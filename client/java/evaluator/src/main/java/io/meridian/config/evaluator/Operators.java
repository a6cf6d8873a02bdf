package io.meridian.config.evaluator;

import io.github.jamsesso.jsonlogic.JsonLogic;
import io.meridian.config.evaluator.Interpreter.Call;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;

/** flagd's operators for texts, and replacements for those of the library that are inexact or slow. */
final class Operators {
  private Operators() {}

  static Object startsWith(Call[] arguments, Function<String, Object> attributes) {
    return arguments[0].run(attributes) instanceof String text && text.startsWith((String) arguments[1].run(attributes));
  }

  static Object endsWith(Call[] arguments, Function<String, Object> attributes) {
    return arguments[0].run(attributes) instanceof String text && text.endsWith((String) arguments[1].run(attributes));
  }

  /** The library writes the unit 10000000 as {@code 1.0E7}. */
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

  /** The library copies and searches the list for each evaluation, and segments have thousands of keys. */
  static Interpreter.Operator isOneOf(List<?> values) {
    Set<Object> set = new HashSet<>();
    for (Object value : values) {
      if (value instanceof List<?> || value instanceof Map<?, ?>) {
        throw new Inexact();
      }
      set.add(Variable.normalised(value));
    }
    return (arguments, attributes) -> set.contains(arguments[0].run(attributes));
  }

  /** Like the next two, the library's {@code if} formats a path for each argument. */
  static Object choose(Call[] arguments, Function<String, Object> attributes) {
    int at = 0;
    for (; at + 1 < arguments.length; at += 2) {
      if (JsonLogic.truthy(arguments[at].run(attributes))) {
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
      if (JsonLogic.truthy(value) == wanted) {
        break;
      }
    }
    return value;
  }
}
