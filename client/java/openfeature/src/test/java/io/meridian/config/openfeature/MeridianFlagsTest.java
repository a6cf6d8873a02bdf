package io.meridian.config.openfeature;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.openfeature.sdk.Client;
import dev.openfeature.sdk.ImmutableMetadata;
import dev.openfeature.sdk.MutableContext;
import dev.openfeature.sdk.OpenFeatureAPI;
import dev.openfeature.sdk.Value;
import io.meridian.config.FakeMember;
import io.meridian.config.MeridianClient;
import java.math.BigDecimal;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class MeridianFlagsTest {
  private static String definitions(String variant) {
    return """
        {"flagd": {"metadata": {"team": "shop"}, "flags": {
          "other": {"state": "DISABLED", "variants": {"a": 1}},
          "size": {"state": "ENABLED", "variants": {"a": 1, "b": 2}, "defaultVariant": "%s"}}}}"""
        .formatted(variant);
  }

  @Test
  void changesAndOutagesAreEvents() throws Exception {
    OpenFeatureAPI api = OpenFeatureAPI.createIsolated();
    try (FakeMember member = new FakeMember(); MeridianClient client = member.client()) {
      member.setDocument("shop/flags.flagd", definitions("a"));
      api.setProviderAndWait(MeridianFlags.provider(client.config("shop")));
      Client flags = api.getClient();
      BlockingQueue<Object> events = new LinkedBlockingQueue<>();
      flags.onProviderConfigurationChanged(details -> events.add(details.getFlagsChanged()));
      flags.onProviderStale(details -> events.add("stale"));
      assertEquals("shop", flags.getIntegerDetails("size", 0).getFlagMetadata().getString("team"));
      member.setDocument("shop/flags.flagd", definitions("b"));
      assertEquals(List.of("size"), events.poll(10, TimeUnit.SECONDS));
      member.fail(503, "NO_LEADER");
      assertEquals("stale", events.poll(10, TimeUnit.SECONDS));
      assertEquals(2, flags.getIntegerValue("size", 0));
      assertEquals(7, flags.getIntegerValue("other", 7));
      flags.onProviderReady(details -> events.add("ready"));
      member.recover();
      assertEquals("ready", events.poll(10, TimeUnit.SECONDS));
    } finally {
      api.shutdown();
    }
  }

  @Test
  void contextsKeepLongNumbersAndLists() {
    MutableContext context = new MutableContext("ann").add("ids", List.of(new Value(1L << 40)));
    assertEquals(Map.of("targetingKey", "ann", "ids", List.of(1L << 40)), Map.copyOf(ContextView.of(context)));
  }

  @Test
  void metadataKeepsItsTypes() {
    ImmutableMetadata metadata = MeridianFlags.metadata(Map.of(
        "owner", "checkout",
        "temporary", true,
        "version", new BigDecimal("-2147483648"),
        "since", new BigDecimal("2147483648"),
        "share", new BigDecimal("0.25"),
        "huge", new BigDecimal("1e30"),
        "tags", List.of("a")));
    assertEquals("checkout", metadata.getString("owner"));
    assertEquals(true, metadata.getBoolean("temporary"));
    assertEquals(Integer.MIN_VALUE, metadata.getInteger("version"));
    assertEquals(2_147_483_648L, metadata.getLong("since"));
    assertEquals(0.25, metadata.getDouble("share"));
    assertEquals(1e30, metadata.getDouble("huge"));
    assertNull(metadata.getString("tags"));
    assertTrue(MeridianFlags.metadata(Map.of()).isEmpty());
  }
}
