package io.meridian.config.rules;

import io.meridian.config.rules.Interpreter.Call;
import io.meridian.config.rules.Interpreter.Operator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.stream.Stream;

/** Converts JSON logic to nodes. It accepts the operators that members write; any other flag is left to them. */
final class Compiler {
  /** The operators for any number of arguments. */
  private static final Map<String, Operator> LISTS =
      Map.of("if", Operators::choose, "and", Operators::all, "or", Operators::any, "cat", Operators::concatenate);

  private static final Map<String, Operator> UNARY =
      Map.of(
          "!", (arguments, attributes) -> !Operators.isTruthy(arguments[0].run(attributes)),
          // Members write it only to ask whether there is a targeting key.
          "!!", (arguments, attributes) -> arguments[0].run(attributes) instanceof String key && !key.isEmpty());

  private static final Map<String, Operator> BINARY =
      Map.of(
          "===", Operators::areEqual,
          "!==", (arguments, attributes) -> !Operators.areEqual(arguments, attributes),
          "<", Operators.ofNumbers((left, right) -> left < right),
          "<=", Operators.ofNumbers((left, right) -> left <= right),
          ">", Operators.ofNumbers((left, right) -> left > right),
          ">=", Operators.ofNumbers((left, right) -> left >= right),
          "%", Operators.ofNumbers((left, right) -> left % right + 0.0),
          "in", Operators::contains,
          "starts_with", Operators::startsWith,
          "ends_with", Operators::endsWith);

  private final Function<String, Object> shared;
  private final BiConsumer<String, String> warn;

  /** Many flags can refer to one large segment. */
  private final Map<String, Call> compiled = new HashMap<>();

  /** Prevents cycles. Members write no references in shared expressions. */
  private boolean isInShared;

  Compiler(Function<String, Object> shared, BiConsumer<String, String> warn) {
    this.warn = warn;
    this.shared = shared;
  }

  Call compile(Object logic) {
    if (logic instanceof List<?>) {
      throw new Inexact();
    }
    if (!(logic instanceof Map<?, ?> call)) {
      Object constant = Variable.normalised(logic);
      return node((arguments, attributes) -> constant);
    }
    if (call.size() != 1) {
      throw new Inexact();
    }
    Map.Entry<?, ?> only = call.entrySet().iterator().next();
    return compile((String) only.getKey(), only.getValue() instanceof List<?> list ? list : List.of(only.getValue()));
  }

  private Call compile(String name, List<?> arguments) {
    Object first = arguments.get(0);
    if (name.equals("var") && arguments.size() == 1) {
      return node(Variable.of((String) first, warn));
    } else if (name.equals("passes")) {
      return node(new Variable((String) first, warn).passes(Conditions.compile(arguments.get(1))));
    } else if (name.equals("and") && arguments.size() == 2 && operand(first, "or") != null && operand(arguments.get(1), "in") instanceof String) {
      // The guard before a search is for other engines, and misses a list that begins with null.
      return compile(arguments.get(1));
    } else if (name.equals("$ref")) {
      return reference((String) first);
    } else if (name.equals("fractional")) {
      return node(new Fractional(arguments.subList(1, arguments.size())), first);
    } else if (name.equals("sem_ver")) {
      return node(Version.comparison((String) arguments.get(1), (String) arguments.get(2)), first);
    } else if (name.equals("in") && arguments.get(1) instanceof List<?> values) {
      return node(Operators.isOneOf(values), first);
    }
    if (name.equals("<=") && arguments.size() == 3) {
      return new Call(Operators::all, compile(name, arguments.subList(0, 2)), compile(name, arguments.subList(1, 3)));
    }
    Operator operator = LISTS.getOrDefault(name, arguments.size() == 1 ? UNARY.get(name) : arguments.size() == 2 ? BINARY.get(name) : null);
    if (operator == null) {
      throw new Inexact();
    }
    return node(operator, arguments.toArray());
  }

  /** The first argument of an expression; null if it has another operator. */
  private static Object operand(Object logic, String operator) {
    return logic instanceof Map<?, ?> call && call.get(operator) instanceof List<?> arguments ? arguments.get(0) : null;
  }

  private Call node(Operator operator, Object... arguments) {
    return new Call(operator, Stream.of(arguments).map(this::compile).toArray(Call[]::new));
  }

  private Call reference(String name) {
    Call found = compiled.get(name);
    if (found == null) {
      if (isInShared) {
        throw new Inexact();
      }
      isInShared = true;
      try {
        found = compile(shared.apply(name));
      } finally {
        isInShared = false;
      }
      compiled.put(name, found);
    }
    return found;
  }
}
