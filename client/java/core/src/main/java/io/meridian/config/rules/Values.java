package io.meridian.config.rules;

import java.lang.reflect.Array;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.RecordComponent;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.Calendar;
import java.util.Date;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** The JSON values that Java's types stand for in a context. */
public final class Values {
  /** The attribute that identifies the user. */
  public static final String TARGETING_KEY = "targetingKey";

  /** The largest integer that members do not round. */
  static final double WHOLE_MAX = (1L << 53) - 1;

  /** Empty for a record that counts as its text. */
  private static final ClassValue<List<Method>> ACCESSORS =
      new ClassValue<>() {
        @Override
        protected List<Method> computeValue(Class<?> type) {
          List<Method> accessors = Stream.of(type.getRecordComponents()).map(RecordComponent::getAccessor).toList();
          // The generated method is final. One component with its own text is a wrapped id.
          boolean hasOwnText =
              Stream.of(type.getDeclaredMethods()).anyMatch(one -> one.getName().equals("toString") && !Modifier.isFinal(one.getModifiers()));
          return accessors.size() == 1 && hasOwnText || !accessors.stream().allMatch(Method::trySetAccessible) ? List.of() : accessors;
        }
      };

  private Values() {}

  /**
   * Returns Map, List, String, Number, Boolean or null. The parts of the first two are not converted.
   *
   * @param value any object; one of an unknown type counts as its text
   */
  public static Object plain(Object value) {
    if (value == null || value instanceof String || value instanceof Boolean) {
      return value;
    } else if (value instanceof Number number) {
      // JSON has the shortest text of a float, which is another number as a double.
      return !Double.isFinite(number.doubleValue()) ? null : value instanceof Float ? Double.valueOf(value.toString()) : value;
    }
    return value instanceof List<?> || value instanceof Map<?, ?> ? value : converted(value);
  }

  /**
   * Converts an integer that would be rounded to its text.
   *
   * @param key a plain value
   */
  public static Object exactKey(Object key) {
    if (!(key instanceof Number number) || key instanceof Double || Math.abs(number.doubleValue()) <= WHOLE_MAX) {
      return key;
    }
    return key instanceof BigDecimal decimal && decimal.scale() != 0 ? key : key.toString();
  }

  /**
   * Returns the user that a targeting key identifies, or null.
   *
   * @param given any object
   */
  public static String keyText(Object given) {
    Object key = given instanceof String ? given : exactKey(plain(given));
    if (key instanceof Number number) {
      return number.doubleValue() % 1 == 0 && Math.abs(number.doubleValue()) <= WHOLE_MAX ? Long.toString(number.longValue()) : null;
    }
    return key instanceof String text && !text.isEmpty() ? text : null;
  }

  /** Like {@link #plain}, for conditions on texts: a date has no time of day. */
  static Object compared(Object value) {
    return value instanceof LocalDate ? value.toString() : plain(value);
  }

  private static Object converted(Object value) {
    if (value instanceof Optional<?> optional) {
      return plain(optional.orElse(null));
    } else if (value instanceof Record && !ACCESSORS.get(value.getClass()).isEmpty()) {
      return components(value);
    } else if (value.getClass().isArray()) {
      return IntStream.range(0, Array.getLength(value)).mapToObj(at -> Array.get(value, at)).toList();
    }

    // A path is an iterable of paths.
    if (value instanceof Iterable<?> all && !(value instanceof Path)) {
      List<Object> items = new ArrayList<>();
      all.forEach(items::add);
      return items;
    }
    return text(value);
  }

  private static Object components(Object record) {
    Map<String, Object> found = new HashMap<>();
    try {
      for (Method accessor : ACCESSORS.get(record.getClass())) {
        found.put(accessor.getName(), accessor.invoke(record));
      }
    } catch (ReflectiveOperationException unreadable) {
      // A rule that needs a component then causes a warning.
      return record.toString();
    }
    return found;
  }

  /** Times get the format of RFC 3339, which their own texts often lack. Those without a zone are in UTC. */
  private static String text(Object value) {
    if (value instanceof LocalDate) {
      return value + "T00:00:00Z";
    } else if (value instanceof LocalDateTime time) {
      return time.toInstant(ZoneOffset.UTC).toString();
    } else if (value instanceof OffsetDateTime time) {
      return time.format(DateTimeFormatter.ISO_OFFSET_DATE_TIME);
    } else if (value instanceof ZonedDateTime time) {
      return text(time.toOffsetDateTime());
    } else if (value instanceof Calendar time) {
      return time.toInstant().toString();
    }
    return (value instanceof Date date ? Instant.ofEpochMilli(date.getTime()) : value).toString();
  }
}
