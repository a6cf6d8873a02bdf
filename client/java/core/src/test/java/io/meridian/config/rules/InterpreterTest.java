package io.meridian.config.rules;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.meridian.config.FakeMember;
import io.meridian.config.Flags;
import io.meridian.config.MeridianClient;
import io.meridian.config.Parser;
import java.nio.charset.StandardCharsets;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class InterpreterTest {
  private static Object evaluate(String logic, Map<String, Object> context) throws Exception {
    Object tree = Parser.tree().parse(logic.replace('\'', '"').getBytes(StandardCharsets.UTF_8));
    return new Compiler(name -> Map.of("var", name), (path, problem) -> {}).compile(tree).run(context::get);
  }

  @Test
  void textsHaveTheHashesOfMembers() {
    Map.of("", 661_569_231L, "a", 923_832_745L, "hello", 4_281_677_218L).forEach((text, hash) -> assertEquals(hash, Fractional.hash(text)));
  }

  @Test
  void largeNumbersAreUnitsWithAllTheirDigits() throws Exception {
    assertEquals("seed9007199254740991", evaluate("{'cat': ['seed', {'var': 'id'}]}", Map.of("id", 9_007_199_254_740_991L)));
    assertEquals(true, evaluate("{'in': [{'$ref': 'id'}, [0, 7]]}", Map.of("id", -0.0)));
  }

  @Test
  void anAttributeWithTheWholePathHasPrecedence() throws Exception {
    assertEquals("nested", evaluate("{'var': 'a.b'}", Map.of("a", Map.of("b", "nested"))));
    assertEquals("flat", evaluate("{'var': 'a.b'}", Map.of("a", Map.of("b", "nested"), "a.b", "flat")));
    assertNull(evaluate("{'var': 'a.b'}", Map.of("a", List.of(1))));
  }

  @Test
  void typesAreNotConverted() throws Exception {
    Map<String, Object> context = Map.of("text", "17", "yes", true, "number", -4);
    assertEquals(false, evaluate("{'<': [{'var': 'text'}, 18]}", context));
    assertEquals(false, evaluate("{'===': [{'var': 'yes'}, 1]}", context));
    assertEquals(false, evaluate("{'<=': [-9, {'var': 'number'}, -5]}", context));
    assertEquals(true, evaluate("{'===': [{'%': [{'var': 'number'}, 1]}, 0]}", context));
  }

  @Test
  void whatCouldDifferIsLeftToMembers() {
    assertThrows(Inexact.class, () -> evaluate("{'passes': ['a', {'some': {'matches': 'a+'}}]}", Map.of()));
    assertThrows(Inexact.class, () -> evaluate("{'==': [1, '1']}", Map.of()));
  }

  @Test
  void versionsAreOrdered() {
    List<String> rising = List.of("1", "1.9.0", "v1.10", "2.0.0-2", "2.0.0-10", "2.0.0-a", "2.0.0-a.1+x", "2.0.0+001");
    for (int at = 1; at < rising.size(); at++) {
      assertTrue(Version.parse(rising.get(at - 1)).compare(Version.parse(rising.get(at))) < 0, rising.get(at));
    }
    for (String invalid : List.of("", "v", "2.0.0.0", "01.2", "1.2-rc1", "-1", "1.", "1e3", "1.0.0-", "1.0.0-01", "1.0.0+", "1.0.0-é")) {
      assertNull(Version.parse(invalid), invalid);
    }
  }

  @Test
  void theClientEvaluatesRulesWithoutAMember() {
    try (FakeMember member = new FakeMember(); MeridianClient client = member.client()) {
      member.setDocument(
          "shop/flags.flagd",
          """
          {"flagd": {"flags": {"basket": {"state": "ENABLED", "variants": {"on": true, "off": false}, "defaultVariant": "off",
            "targeting": {"if": [{"===": [{"var": "day"}, "2030-01-02"]}, "on", null]}}}}}""");
      Flags flags = client.config("shop").flags();
      member.fail(503, "NO_LEADER");
      assertEquals("on", flags.evaluate("basket", Map.of("day", LocalDate.of(2030, 1, 2))).variant());
      assertEquals("DEFAULT", flags.evaluate("basket", Map.of()).reason());
    }
  }
}
