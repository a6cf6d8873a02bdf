package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class FlagsTest extends FakeMemberTest {
  private static final String DEFINITIONS =
      """
      {"flagd": {"flags": {"page": {"state": "ENABLED", "variants": {"a": {"rows": 1}}, "defaultVariant": "a"}}},
       "remote": ["beta", "other"]}""";

  @Test
  void flagsOfMembersKeepTheirLastResult() throws Exception {
    member.setDocument("shop/flags.flagd", DEFINITIONS);
    member.setFlag("beta", true);
    Flags flags = client.config("shop").flags();
    assertEquals("STATIC", flags.evaluate("beta", Map.of("targetingKey", "ann")).reason());
    member.fail(503, "NO_LEADER");
    assertEquals(new Flag(true, "", "STALE", Map.of()), flags.evaluate("beta", Map.of("targetingKey", "bob")));
    assertEquals("NO_LEADER", assertThrows(MeridianException.class, () -> flags.evaluate("other", Map.of())).code());
    assertEquals("FLAG_NOT_FOUND", assertThrows(MeridianException.class, () -> flags.evaluate("misspelt", Map.of())).code());
    member.setFlag("beta", false);
    member.recover();
    eventually("the member is asked again", () -> flags.evaluate("beta", Map.of()).value().equals(false));
  }

  @Test
  void aLastResultEndsWithItsDefinitions() throws Exception {
    member.setDocument("shop/flags.flagd", DEFINITIONS);
    member.setFlag("beta", true);
    Flags flags = client.config("shop").flags();
    assertEquals(true, flags.evaluate("beta", Map.of()).value());
    // The text of the definitions says nothing about a change of this flag.
    member.setDocument("shop/flags.flagd", DEFINITIONS);
    eventually("the definitions arrive", () -> flags.status().revision() == 2);
    member.fail(503, "NO_LEADER");
    assertThrows(MeridianException.class, () -> flags.evaluate("beta", Map.of()));
  }

  @Test
  void aResultSaysThatItIsKilledOrStale() throws Exception {
    member.setDocument("shop/flags.flagd", DEFINITIONS.replace("\"remote\"", "\"disabled\": [\"page\"], \"remote\""));
    Flags flags = client.config("shop").flags();
    eventually("the result is current", () -> !flags.evaluate("page", Map.of()).isStale());
    member.fail(403, "PERMISSION_DENIED");
    eventually("the result is stale", () -> flags.evaluate("page", Map.of()).isStale());
    assertEquals("DISABLED", flags.evaluate("page", Map.of()).reason());
  }

  @Test
  void aCallerCannotChangeTheValueForOthers() {
    member.setDocument("shop/flags.flagd", DEFINITIONS);
    ((Map<?, ?>) client.config("shop").evaluate("page", Map.of()).value()).clear();
    assertEquals("{rows=1}", client.config("shop").evaluate("page", Map.of()).value().toString());
  }

  @Test
  void invalidDefinitionsAreRejectedAndThePlainDocumentStaysApart() throws Exception {
    member.setDocuments(Map.of("shop/flags.flagd", DEFINITIONS, "shop/flags", "1"));
    Live<String> plain = client.config("shop").document("flags").live(String::new);
    Flags flags = client.config("shop").flags();
    member.setDocuments(Map.of("shop/flags.flagd", "{\"flagd\": null, \"invalid\": \"/flags/page/default\"}", "shop/flags", "2"));
    eventually("the rejection is reported", () -> member.report().contains("\"place\":\"/flags/page/default\""));
    eventually("the plain document follows", () -> plain.get().equals("2"));
    assertEquals("a", flags.evaluate("page", Map.of()).variant());
  }

  @Test
  void theFakeMemberHasAllFlags() {
    member.setFlag("beta", true);
    assertEquals(Map.of("beta", true), client.config("shop").region("eu").flags().all(Map.of()));
  }

  @Test
  void contextsBecomeJson() {
    Map<String, Object> context =
        Map.of("id", new UUID(0, 1), "day", LocalDate.of(2030, 1, 2), "share", 0.1f, "none", Double.NaN, "sizes", new int[] {1, 2});
    assertEquals(
        Map.of("id", "00000000-0000-0000-0000-000000000001", "day", "2030-01-02T00:00:00Z", "share", 0.1, "sizes", List.of(1, 2)),
        Contexts.attributes(context));
  }
}
