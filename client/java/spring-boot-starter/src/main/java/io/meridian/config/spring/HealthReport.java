package io.meridian.config.spring;

import io.meridian.config.MeridianClient;
import io.meridian.config.Status;
import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;

/**
 * The health of all live values. It sends no request and shows no values.
 *
 * @param status {@code UP} or {@code DEGRADED}, which Spring leaves out of the overall status. An application works with its last values,
 *     and {@code DOWN} would let an outage of the members restart every pod
 */
record HealthReport(String status, Map<String, Object> details) {
  static final String ENABLED = "management.health.meridian.enabled";

  static HealthReport of(MeridianClient client) {
    Map<String, Status> statuses = client.statuses();
    Map<String, Object> details = new LinkedHashMap<>();
    statuses.forEach((name, status) -> details.put(name, describe(status)));
    return new HealthReport(statuses.values().stream().allMatch(Status::isHealthy) ? "UP" : "DEGRADED", details);
  }

  private static Map<String, Object> describe(Status status) {
    Map<String, Object> fields = new LinkedHashMap<>();
    fields.put("state", status.state().name().toLowerCase(Locale.ROOT).replace('_', '-'));
    fields.put("revision", status.revision());
    status.rejected().ifPresent(rejected -> fields.put("rejected", rejected.toString()));
    status.trouble().ifPresent(trouble -> fields.put("trouble", trouble.getMessage()));
    status.cacheTrouble().ifPresent(trouble -> fields.put("cacheTrouble", trouble));
    return fields;
  }
}
