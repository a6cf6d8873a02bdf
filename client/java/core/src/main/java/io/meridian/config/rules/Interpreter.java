package io.meridian.config.rules;

import java.util.function.BiConsumer;
import java.util.function.Function;

/**
 * Evaluates the rules of flags, which members convert to a small subset of flagd's JSON logic. This package is not part of the API.
 *
 * <p>It has only the operators that members write, and converts no types: members guard every comparison themselves. JSON values are Map,
 * List, String, Number, Boolean or null. Methods throw a {@link RuntimeException} if a member could have another result.
 */
public final class Interpreter {
  /** An operator. Its arguments are not evaluated yet. */
  interface Operator {
    Object apply(Call[] arguments, Function<String, Object> attributes);
  }

  /** A node whose operator was looked up in advance. */
  record Call(Operator operator, Call... arguments) {
    Object run(Function<String, Object> attributes) {
      return operator.apply(arguments, attributes);
    }
  }

  /** An attribute that is null, as opposed to a missing one. */
  public static final Object NULL = new Object();

  private final Call root;

  Interpreter(Call root) {
    this.root = root;
  }

  /**
   * Returns a function that prepares the {@code targeting} of flags. One thread at a time may call it.
   *
   * @param shared returns an expression of {@code $evaluators} by its name
   */
  public static Function<Object, Interpreter> compiler(Function<String, Object> shared) {
    return compiler(shared, (path, problem) -> {});
  }

  /**
   * The same with warnings.
   *
   * @param shared returns an expression of {@code $evaluators} by its name
   * @param warn gets the path of an attribute that rules cannot use, and the reason
   */
  public static Function<Object, Interpreter> compiler(Function<String, Object> shared, BiConsumer<String, String> warn) {
    Compiler compiler = new Compiler(shared, warn);
    return targeting -> new Interpreter(compiler.compile(targeting));
  }

  /**
   * Returns the name of the variant, or null for the default one. Safe for use by several threads.
   *
   * @param attributes returns an attribute of the context by its name, or null
   */
  public String variant(Function<String, Object> attributes) {
    return (String) root.run(attributes);
  }
}
