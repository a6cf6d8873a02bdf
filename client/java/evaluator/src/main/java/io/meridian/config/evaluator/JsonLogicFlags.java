package io.meridian.config.evaluator;

import io.meridian.config.FlagEvaluator;
import java.util.function.Function;

/**
 * Evaluates the rules of flags in the program. The client finds this service on the class path.
 *
 * <p>It uses json-logic-java, as OpenFeature's evaluator {@code flagd-core} does. That evaluator cannot be used itself: it hashes units
 * differently from members, and its operators cannot be replaced.
 */
public final class JsonLogicFlags implements FlagEvaluator {
  /** Creates the service. */
  public JsonLogicFlags() {}

  @Override
  public Function<Object, Rules> compiler(Function<String, Object> shared) {
    Compiler compiler = new Compiler(shared);
    return targeting -> {
      Interpreter.Call root = compiler.compile(targeting);
      return attributes -> (String) root.run(attributes);
    };
  }
}
