package io.meridian.config;

import java.util.function.Function;

/**
 * Evaluates the rules of flags, which members convert to flagd's JSON logic.
 *
 * <p>JSON values are Map, List, String, Number, Boolean or null. A method throws a {@link RuntimeException} if its result could differ
 * from that of a member, which is then asked.
 *
 * @deprecated the client evaluates rules itself, and loads no such service
 */
@Deprecated
public interface FlagEvaluator {
  /** The rules of one flag. Safe for use by several threads. */
  interface Rules {
    /**
     * Returns the name of the variant, or null for the default one.
     *
     * @param attributes returns an attribute of the context by its name, or null
     */
    String variant(Function<String, Object> attributes);
  }

  /**
   * Returns a function that prepares the {@code targeting} of flags. It is called by one thread at a time.
   *
   * @param shared returns an expression of {@code $evaluators} by its name
   */
  Function<Object, Rules> compiler(Function<String, Object> shared);
}
