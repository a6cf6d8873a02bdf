package io.meridian.config;

import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A secret that prints only its name. */
public final class Secret {
  private final String name;
  private final long version;
  private final byte[] value;

  private Secret(String name, long version, byte[] value) {
    this.name = name;
    this.version = version;
    this.value = value;
  }

  static Request request(String name) {
    return Request.json("POST", "/v1/secrets/get", Map.of("name", name)).expecting("value");
  }

  static Secret of(String name, Map<String, String> fields) {
    return new Secret(name, Json.number(fields.get("version")), Base64.getDecoder().decode(Json.text(fields.get("value"))));
  }

  /** Gives a secret the same text in answers and in events, so that reading it again is no change. */
  static Content normalised(Content found, String name) {
    Map<String, String> fields = Json.membersOrNone(found.json());
    Map<String, Object> kept = new LinkedHashMap<>();
    kept.put("name", name);
    kept.put("value", Json.text(fields.get("value")));
    kept.put("version", Json.number(fields.get("version")));
    return new Content(Json.write(kept), found.revision(), found.readRevision(), "", found.isMasked(), List.of(), "");
  }

  /** The name with which the secret was read. */
  public String name() {
    return name;
  }

  /** The number of the version. */
  public long version() {
    return version;
  }

  /** The secret itself. */
  public byte[] value() {
    return value.clone();
  }

  /** The secret as UTF-8. */
  public String text() {
    return new String(value, StandardCharsets.UTF_8);
  }

  @Override
  public String toString() {
    return "secret " + name;
  }
}
