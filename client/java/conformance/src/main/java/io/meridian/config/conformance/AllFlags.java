package io.meridian.config.conformance;

import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import io.meridian.config.Flags;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/** The commands for all flags, without OpenFeature. */
final class AllFlags {
  private enum Plan { PRO }

  private record User(Plan plan) {}

  private static final long ID = 1234567890123456789L;
  private static final LocalDate DAY = LocalDate.of(2024, 6, 1);

  /** The context of the scenario about native types, in several forms. */
  private static final List<Map<String, Object>> NATIVE =
      List.of(
          form(ID, DAY, new User(Plan.PRO), Set.of("staff")),
          form(BigInteger.valueOf(ID), DAY.atStartOfDay(), Optional.of(new User(Plan.PRO)), new String[] {"staff"}),
          form(BigDecimal.valueOf(ID), DAY.atTime(2, 0).atZone(ZoneId.of("Europe/Berlin")), Map.of("plan", Plan.PRO), List.of("staff")));

  private AllFlags() {}

  static Map<String, Object> run(Flags flags, JsonNode command) {
    List<Map<String, Object>> contexts =
        command.has("contexts") ? Adapter.JSON.convertValue(command.get("contexts"), new TypeReference<>() {}) : NATIVE;
    return Map.of("results", contexts.stream().map(flags::all).toList());
  }

  private static Map<String, Object> form(Object key, Object created, Object user, Object groups) {
    return Map.of(
        "targetingKey", key, "created", created, "user", user, "groups", groups, "device", new UUID(0, 7), "amount", new BigDecimal("19.5"));
  }
}
