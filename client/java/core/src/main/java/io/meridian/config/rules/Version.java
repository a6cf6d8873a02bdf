package io.meridian.config.rules;

import java.util.Arrays;
import java.util.List;
import java.util.function.IntPredicate;
import java.util.function.Predicate;

/**
 * A semantic version as flagd's operator {@code sem_ver} reads it: {@code v1.2} is {@code 1.2.0}, and build metadata has no effect.
 *
 * @param numbers three, without a sign
 * @param preRelease empty for a release
 */
record Version(long[] numbers, List<String> preRelease) {
  /** The operator that compares its argument with a bound. It is false for everything but a valid version. */
  static Interpreter.Operator comparison(String relation, String bound) {
    Predicate<Object> test = test(relation, bound);
    return (arguments, attributes) -> test.test(arguments[0].run(attributes));
  }

  static Predicate<Object> test(String relation, String bound) {
    IntPredicate holds =
        switch (relation) {
          case "<" -> order -> order < 0;
          case "<=" -> order -> order <= 0;
          case "=" -> order -> order == 0;
          case ">=" -> order -> order >= 0;
          case ">" -> order -> order > 0;
          default -> throw new Inexact();
        };
    Version other = parse(bound);
    if (other == null) {
      throw new Inexact();
    }
    return value -> {
      Version found = value instanceof String text ? parse(text) : null;
      return found != null && holds.test(found.compare(other));
    };
  }

  /** Returns null if the text is no version. */
  static Version parse(String text) {
    long[] numbers = new long[3];
    int at = text.startsWith("v") || text.startsWith("V") ? 1 : 0;
    for (int part = 0; part < numbers.length; part++) {
      int end = endOfDigits(text, at);
      if (end == at || end - at > 1 && text.charAt(at) == '0') {
        return null;
      }
      try {
        numbers[part] = Long.parseUnsignedLong(text, at, end, 10);
      } catch (NumberFormatException tooLarge) {
        return null;
      }
      if (end == text.length()) {
        return new Version(numbers, List.of());
      } else if (part < 2 && text.charAt(end) != '.') {
        return null;
      }
      at = part < 2 ? end + 1 : end;
    }
    return withSuffix(numbers, text.substring(at));
  }

  /** The suffix is {@code -PRE}, {@code +BUILD}, or both. */
  private static Version withSuffix(long[] numbers, String suffix) {
    int plus = suffix.indexOf('+');
    String before = plus < 0 ? suffix : suffix.substring(0, plus);
    List<String> preRelease = before.isEmpty() ? List.of() : identifiers(before.substring(1));
    List<String> build = plus < 0 ? List.of() : identifiers(suffix.substring(plus + 1));
    boolean isValid =
        (before.isEmpty() || before.startsWith("-"))
            && build.stream().allMatch(Version::isIdentifier)
            && preRelease.stream().allMatch(one -> isIdentifier(one) && !(isNumber(one) && one.length() > 1 && one.startsWith("0")));
    return isValid ? new Version(numbers, preRelease) : null;
  }

  private static List<String> identifiers(String text) {
    return List.of(text.split("\\.", -1));
  }

  private static boolean isIdentifier(String text) {
    return !text.isEmpty() && text.chars().allMatch(c -> c < 0x80 && (Character.isLetterOrDigit(c) || c == '-'));
  }

  private static boolean isNumber(String text) {
    return endOfDigits(text, 0) == text.length();
  }

  private static int endOfDigits(String text, int start) {
    int at = start;
    while (at < text.length() && text.charAt(at) >= '0' && text.charAt(at) <= '9') {
      at++;
    }
    return at;
  }

  int compare(Version other) {
    int order = Arrays.compareUnsigned(numbers, other.numbers);
    if (order != 0 || preRelease.isEmpty() || other.preRelease.isEmpty()) {
      return order != 0 ? order : Boolean.compare(preRelease.isEmpty(), other.preRelease.isEmpty());
    }
    return Arrays.compare(preRelease.toArray(String[]::new), other.preRelease.toArray(String[]::new), Version::compareIdentifiers);
  }

  /** Numbers come before texts. */
  private static int compareIdentifiers(String one, String other) {
    if (isNumber(one) != isNumber(other)) {
      return isNumber(one) ? -1 : 1;
    }
    return isNumber(one) && one.length() != other.length() ? one.length() - other.length() : one.compareTo(other);
  }
}
