package io.meridian.config.evaluator;

import io.github.jamsesso.jsonlogic.ast.JsonLogicArray;
import io.github.jamsesso.jsonlogic.ast.JsonLogicNode;
import io.github.jamsesso.jsonlogic.ast.JsonLogicNodeType;
import io.github.jamsesso.jsonlogic.evaluator.JsonLogicEvaluationException;
import io.github.jamsesso.jsonlogic.evaluator.JsonLogicEvaluator;
import io.github.jamsesso.jsonlogic.evaluator.JsonLogicExpression;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/**
 * The library's evaluator without the paths for its error messages. It builds one with {@code String.format} for every node that it
 * visits, which takes far longer than the evaluation itself.
 */
final class Interpreter extends JsonLogicEvaluator {
  /** An operator. Its arguments are not evaluated yet. */
  interface Operator {
    Object apply(Call[] arguments, Function<String, Object> attributes);
  }

  /** A node whose operator was looked up in advance. */
  record Call(Operator operator, Call... arguments) implements JsonLogicNode {
    Object run(Function<String, Object> attributes) {
      return operator.apply(arguments, attributes);
    }

    @Override
    public JsonLogicNodeType getType() {
      return JsonLogicNodeType.OPERATION;
    }
  }

  private static final Interpreter INSTANCE = new Interpreter();

  private Interpreter() {
    super(Map.of());
  }

  /** The call of one of the library's operators. */
  static Call call(JsonLogicExpression operator, Call... arguments) {
    JsonLogicArray array = new JsonLogicArray(List.of(arguments));
    return new Call(
        (none, attributes) -> {
          try {
            return operator.evaluate(INSTANCE, array, attributes, "");
          } catch (JsonLogicEvaluationException error) {
            throw new Inexact();
          }
        });
  }

  @Override
  @SuppressWarnings("unchecked")
  public Object evaluate(JsonLogicNode node, Object attributes, String path) {
    return ((Call) node).run((Function<String, Object>) attributes);
  }

  @Override
  public List<Object> evaluate(JsonLogicArray array, Object attributes, String path) {
    List<Object> values = new ArrayList<>(array.size());
    for (int at = 0; at < array.size(); at++) {
      values.add(evaluate(array.get(at), attributes, path));
    }
    return values;
  }
}
