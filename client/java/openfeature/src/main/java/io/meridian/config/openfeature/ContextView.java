package io.meridian.config.openfeature;

import dev.openfeature.sdk.EvaluationContext;
import dev.openfeature.sdk.Structure;
import dev.openfeature.sdk.Value;
import java.util.AbstractMap;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** A context of OpenFeature as a map. Only the attributes that a rule reads are converted. */
final class ContextView extends AbstractMap<String, Object> {
  private final EvaluationContext context;

  private ContextView(EvaluationContext context) {
    this.context = context;
  }

  /** The context may be null. */
  static Map<String, Object> of(EvaluationContext context) {
    return context == null ? Map.of() : new ContextView(context);
  }

  @Override
  public Object get(Object name) {
    String key = EvaluationContext.TARGETING_KEY.equals(name) ? context.getTargetingKey() : null;
    return key != null ? key : plain(context.getValue((String) name));
  }

  @Override
  public boolean containsKey(Object name) {
    return context.getValue((String) name) != null || get(name) != null;
  }

  @Override
  public Set<Entry<String, Object>> entrySet() {
    Map<String, Object> all = members(context);
    if (context.getTargetingKey() != null) {
      all.put(EvaluationContext.TARGETING_KEY, context.getTargetingKey());
    }
    return all.entrySet();
  }

  /** OpenFeature's {@code asObjectMap} fails for a Long. */
  private static Map<String, Object> members(Structure structure) {
    Map<String, Object> found = new HashMap<>();
    structure.asUnmodifiableMap().forEach((name, member) -> found.put(name, plain(member)));
    return found;
  }

  private static Object plain(Value value) {
    Object inner = value == null ? null : value.asObject();
    if (inner == null || inner instanceof String) {
      return inner;
    } else if (inner instanceof List<?> items) {
      return items.stream().map(item -> plain((Value) item)).toList();
    }
    return inner instanceof Structure structure ? members(structure) : inner;
  }
}
