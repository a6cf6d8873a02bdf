package io.meridian.config.rules;

import java.time.DateTimeException;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.DoublePredicate;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The operator {@code passes}: tests of one plain value, in the syntax of conditions. */
final class Conditions {
  // Java's own parsers differ from those of members.
  private static final Pattern NUMBER =
      Pattern.compile("\\p{IsWhite_Space}*([+-]?(?:\\d+(?:\\.\\d*)?|\\.\\d+)(?:[eE][+-]?\\d+)?)\\p{IsWhite_Space}*");
  private static final String CLOCK = "([01]\\d|2[0-3]):([0-5]\\d)";
  private static final Pattern TIME =
      Pattern.compile("(\\d{4})-(\\d\\d)-(\\d\\d)[Tt ]" + CLOCK + ":([0-5]\\d|60)(?:\\.(\\d+))?(?:[Zz]|([-+\\x{2212}])" + CLOCK + ")");
  private static final Pattern BOUND = Pattern.compile("([<=>]+)(\\S+)");

  private static final long YEAR_0_MILLIS = -62_167_219_200_000L;
  private static final long YEAR_10000_MILLIS = 253_402_300_800_000L;

  private Conditions() {}

  /** All of the tests must hold. */
  static Predicate<Object> compile(Object tests) {
    return ((Map<?, ?>) tests)
        .entrySet().stream().map(one -> test((String) one.getKey(), one.getValue())).reduce(Predicate::and).orElseThrow(Inexact::new);
  }

  private static Predicate<Object> test(String name, Object argument) {
    // Of a number or a time.
    double bound = unixMillis(argument);
    return switch (name) {
      case "exists" -> value -> argument.equals(value != null);
      case "equals" -> isOneOf(List.of(argument));
      case "in" -> isOneOf((List<?>) argument);
      case "contains" -> value -> value instanceof String text && text.contains((String) argument);
      case "startsWith" -> value -> value instanceof String text && text.startsWith((String) argument);
      case "endsWith" -> value -> value instanceof String text && text.endsWith((String) argument);
      case "<" -> ofNumber(number -> number < bound);
      case "<=" -> ofNumber(number -> number <= bound);
      case ">" -> ofNumber(number -> number > bound);
      case ">=" -> ofNumber(number -> number >= bound);
      case "version" -> isInRange((String) argument);
      case "earlierThan" -> value -> unixMillis(value) < bound;
      case "laterThan" -> value -> unixMillis(value) > bound;
      case "some" -> some(compile(argument));
      case "asNumber" -> asNumber(compile(argument));
      default -> throw new Inexact();
    };
  }

  private static Predicate<Object> isOneOf(List<?> listed) {
    Set<Object> values = listed.stream().map(Variable::normalised).collect(Collectors.toSet());
    return value -> Operators.isScalar(value) && values.contains(Variable.normalised(value));
  }

  private static Predicate<Object> ofNumber(DoublePredicate test) {
    return value -> value instanceof Number number && test.test(number.doubleValue());
  }

  private static Predicate<Object> isInRange(String range) {
    return BOUND.matcher(range).results().map(one -> Version.test(one.group(1), one.group(2))).reduce(Predicate::and).orElseThrow(Inexact::new);
  }

  private static Predicate<Object> some(Predicate<Object> inner) {
    return value -> {
      if (value instanceof String || !(value instanceof List<?> items)) {
        return inner.test(value);
      }
      for (Object item : items) {
        Object element = Values.plain(item);
        if ((element instanceof String || !(element instanceof List<?>)) && inner.test(element)) {
          return true;
        }
      }
      return false;
    };
  }

  private static Predicate<Object> asNumber(Predicate<Object> inner) {
    return value -> {
      Matcher found = value instanceof String text ? NUMBER.matcher(text) : null;
      Object number = found != null && found.matches() ? Values.plain(Double.valueOf(found.group(1))) : value;
      return number instanceof Number && inner.test(number);
    };
  }

  /** A time is a text of RFC 3339, or milliseconds since 1970. NaN for other values. */
  private static double unixMillis(Object value) {
    Matcher found = value instanceof String text ? TIME.matcher(text) : null;
    if (found == null || !found.matches()) {
      return value instanceof Number number ? number.doubleValue() : Double.NaN;
    }

    long days;
    try {
      days = LocalDate.of(part(found, 1), part(found, 2), part(found, 3)).toEpochDay();
    } catch (DateTimeException noSuchDay) {
      return Double.NaN;
    }

    int offset = (part(found, 9) * 60 + part(found, 10)) * ("+".equals(found.group(8)) ? 1 : -1);
    int fraction = found.group(7) == null ? 0 : Integer.parseInt((found.group(7) + "00").substring(0, 3));
    long millis = (((days * 24 + part(found, 4)) * 60 + part(found, 5) - offset) * 60 + part(found, 6)) * 1_000 + fraction;
    return millis >= YEAR_0_MILLIS && millis < YEAR_10000_MILLIS ? millis : Double.NaN;
  }

  private static int part(Matcher found, int group) {
    return found.start(group) < 0 ? 0 : Integer.parseInt(found.group(group));
  }
}
