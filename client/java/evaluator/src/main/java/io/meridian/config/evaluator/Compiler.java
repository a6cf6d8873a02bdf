package io.meridian.config.evaluator;

import io.github.jamsesso.jsonlogic.evaluator.JsonLogicExpression;
import io.github.jamsesso.jsonlogic.evaluator.expressions.InExpression;
import io.github.jamsesso.jsonlogic.evaluator.expressions.MathExpression;
import io.github.jamsesso.jsonlogic.evaluator.expressions.NotExpression;
import io.github.jamsesso.jsonlogic.evaluator.expressions.NumericComparisonExpression;
import io.github.jamsesso.jsonlogic.evaluator.expressions.StrictEqualityExpression;
import io.github.jamsesso.jsonlogic.evaluator.expressions.StrictInequalityExpression;
import io.meridian.config.evaluator.Interpreter.Call;
import io.meridian.config.evaluator.Interpreter.Operator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Converts JSON logic to the library's nodes. It accepts the operators that members write; any other flag is left to them. */
final class Compiler {
  private static final Map<String, JsonLogicExpression> LIBRARY =
      Stream.<JsonLogicExpression>of(
              StrictEqualityExpression.INSTANCE,
              StrictInequalityExpression.INSTANCE,
              NotExpression.SINGLE,
              NotExpression.DOUBLE,
              NumericComparisonExpression.LT,
              NumericComparisonExpression.LTE,
              NumericComparisonExpression.GT,
              NumericComparisonExpression.GTE,
              MathExpression.MODULO,
              InExpression.INSTANCE)
          .collect(Collectors.toMap(JsonLogicExpression::key, operator -> operator));

  private static final Map<String, Operator> OWN =
      Map.of(
          "if", Operators::choose,
          "and", Operators::all,
          "or", Operators::any,
          "cat", Operators::concatenate,
          "starts_with", Operators::startsWith,
          "ends_with", Operators::endsWith);

  private final Function<String, Object> shared;

  /** Many flags can refer to one large segment. */
  private final Map<String, Call> compiled = new HashMap<>();

  Compiler(Function<String, Object> shared) {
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
      return node(Variable.of((String) first));
    } else if (name.equals("$ref")) {
      return reference((String) first);
    } else if (name.equals("fractional")) {
      return node(new Fractional(arguments.subList(1, arguments.size())), first);
    } else if (name.equals("sem_ver")) {
      return node(Version.comparison((String) arguments.get(1), (String) arguments.get(2)), first);
    } else if (name.equals("in") && arguments.get(1) instanceof List<?> values) {
      return node(Operators.isOneOf(values), first);
    }
    if (OWN.containsKey(name)) {
      return node(OWN.get(name), arguments.toArray());
    } else if (!LIBRARY.containsKey(name)) {
      throw new Inexact();
    }
    return Interpreter.call(LIBRARY.get(name), compileAll(arguments.toArray()));
  }

  private Call node(Operator operator, Object... arguments) {
    return new Call(operator, compileAll(arguments));
  }

  private Call[] compileAll(Object[] arguments) {
    return Stream.of(arguments).map(this::compile).toArray(Call[]::new);
  }

  private Call reference(String name) {
    Call found = compiled.get(name);
    if (found == null) {
      found = compile(shared.apply(name));
      compiled.put(name, found);
    }
    return found;
  }
}
