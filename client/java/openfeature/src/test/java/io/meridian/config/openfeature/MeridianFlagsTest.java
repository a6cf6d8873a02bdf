package io.meridian.config.openfeature;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.openfeature.sdk.ImmutableMetadata;
import java.math.BigDecimal;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class MeridianFlagsTest {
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
