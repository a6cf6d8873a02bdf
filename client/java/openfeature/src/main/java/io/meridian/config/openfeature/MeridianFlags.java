package io.meridian.config.openfeature;

import dev.openfeature.sdk.ErrorCode;
import dev.openfeature.sdk.EvaluationContext;
import dev.openfeature.sdk.FeatureProvider;
import dev.openfeature.sdk.ImmutableMetadata;
import dev.openfeature.sdk.Metadata;
import dev.openfeature.sdk.MutableStructure;
import dev.openfeature.sdk.ProviderEvaluation;
import dev.openfeature.sdk.Value;
import io.meridian.config.Configuration;
import io.meridian.config.Flag;
import io.meridian.config.MeridianException;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/**
 * The provider for OpenFeature. The agent or a member evaluates the flags.
 *
 * <p>The published provider for OFREP has one fixed address and token. This one uses those of the client, also after they have changed,
 * and asks another member if one fails.
 */
public final class MeridianFlags implements FeatureProvider {
  private final Configuration configuration;

  private MeridianFlags(Configuration configuration) {
    this.configuration = configuration;
  }

  /**
   * Returns a provider for the flags of an application.
   *
   * @param configuration selects the application and its environment
   */
  public static FeatureProvider provider(Configuration configuration) {
    return new MeridianFlags(configuration);
  }

  @Override
  public Metadata getMetadata() {
    return () -> "meridian";
  }

  @Override
  public ProviderEvaluation<Boolean> getBooleanEvaluation(String flag, Boolean fallback, EvaluationContext context) {
    return evaluate(flag, fallback, context, value -> value instanceof Boolean found ? found : null);
  }

  @Override
  public ProviderEvaluation<String> getStringEvaluation(String flag, String fallback, EvaluationContext context) {
    return evaluate(flag, fallback, context, value -> value instanceof String found ? found : null);
  }

  @Override
  public ProviderEvaluation<Integer> getIntegerEvaluation(String flag, Integer fallback, EvaluationContext context) {
    return evaluate(flag, fallback, context, MeridianFlags::integer);
  }

  @Override
  public ProviderEvaluation<Double> getDoubleEvaluation(String flag, Double fallback, EvaluationContext context) {
    return evaluate(flag, fallback, context, value -> value instanceof BigDecimal found ? found.doubleValue() : null);
  }

  @Override
  public ProviderEvaluation<Value> getObjectEvaluation(String flag, Value fallback, EvaluationContext context) {
    return evaluate(flag, fallback, context, MeridianFlags::value);
  }

  private <T> ProviderEvaluation<T> evaluate(
      String name, T fallback, EvaluationContext context, Function<Object, T> convert) {
    ProviderEvaluation<T> result = new ProviderEvaluation<>();
    result.setValue(fallback);
    try {
      Flag flag = configuration.evaluate(name, context == null ? Map.of() : context.asObjectMap());
      result.setReason(flag.reason());
      result.setVariant(flag.variant().isEmpty() ? null : flag.variant());
      result.setFlagMetadata(metadata(flag.metadata()));
      if (flag.value() != null) {
        T value = convert.apply(flag.value());
        if (value == null) {
          return failed(result, ErrorCode.TYPE_MISMATCH, "the flag has another type");
        }
        result.setValue(value);
      }
      return result;
    } catch (MeridianException error) {
      return failed(result, code(error.code()), error.getMessage());
    }
  }

  /** The metadata of OpenFeature has only texts, booleans and numbers. A number gets the smallest type that keeps it. */
  static ImmutableMetadata metadata(Map<String, Object> found) {
    var metadata = ImmutableMetadata.builder();
    found.forEach((name, value) -> {
      if (value instanceof String text) {
        metadata.addString(name, text);
      } else if (value instanceof Boolean flag) {
        metadata.addBoolean(name, flag);
      } else if (value instanceof BigDecimal number) {
        int bits = number.scale() == 0 ? number.unscaledValue().bitLength() : Long.SIZE;
        if (bits < Integer.SIZE) {
          metadata.addInteger(name, number.intValue());
        } else if (bits < Long.SIZE) {
          metadata.addLong(name, number.longValue());
        } else {
          metadata.addDouble(name, number.doubleValue());
        }
      }
    });
    return metadata.build();
  }

  private static <T> ProviderEvaluation<T> failed(ProviderEvaluation<T> result, ErrorCode code, String message) {
    result.setReason("ERROR");
    result.setErrorCode(code);
    result.setErrorMessage(message);
    return result;
  }

  private static ErrorCode code(String name) {
    try {
      return ErrorCode.valueOf(name);
    } catch (IllegalArgumentException other) {
      return ErrorCode.GENERAL;
    }
  }

  private static Integer integer(Object value) {
    try {
      return value instanceof BigDecimal found ? (Integer) found.intValueExact() : null;
    } catch (ArithmeticException fraction) {
      return null;
    }
  }

  private static Value value(Object found) {
    if (found instanceof Map<?, ?> members) {
      Map<String, Value> fields = new HashMap<>();
      members.forEach((name, member) -> fields.put((String) name, value(member)));
      return new Value(new MutableStructure(fields));
    }
    if (found instanceof List<?> items) {
      List<Value> values = new ArrayList<>();
      items.forEach(item -> values.add(value(item)));
      return new Value(values);
    }
    if (found instanceof Boolean flag) {
      return new Value(flag);
    }
    if (found instanceof BigDecimal number) {
      Integer whole = number.scale() <= 0 ? integer(number) : null;
      return whole == null ? new Value(number.doubleValue()) : new Value(whole);
    }
    return found == null ? new Value() : new Value((String) found);
  }
}
