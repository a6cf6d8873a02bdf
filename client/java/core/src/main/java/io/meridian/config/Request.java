package io.meridian.config;

import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * A request that can be sent again to another member.
 *
 * @param field identifies a successful answer of an older agent, which has no header for this: the name of a field of its JSON; empty
 *     for any object; null if only the headers count
 */
record Request(
    String method, String path, Map<String, String> headers, byte[] body, String field, Repetition repetition, Traffic traffic) {
  /** A class of requests. No class waits behind another one. */
  enum Traffic {
    /** Passes the admission queue, and draws on the retry budget. */
    CALL,
    /** Small requests, such as those that keep leases and reports current. They share the reserved connections. */
    RESERVED,
    /** A stream, or the list that precedes it. It needs a connection of its own. */
    STREAM
  }

  /** How a request is repeated after a failure. */
  enum Repetition {
    /** Until its time is over. */
    PATIENT,
    /** Once at each member, without a pause. */
    IMMEDIATE,
    /** Until its time is over, even if members ask for a pause: a lease would be lost. */
    URGENT
  }

  private static final String REQUEST_ID = "Meridian-Request-Id";

  static Request get(String path) {
    return new Request("GET", path, Map.of(), new byte[0], null, Repetition.PATIENT, Traffic.CALL);
  }

  static Request json(String method, String path, Object body) {
    return withText(method, path, Json.write(body));
  }

  /** The messages of a stream of etcd's gateway. */
  static Request lines(String path, List<?> messages) {
    return withText("POST", path, messages.stream().map(Json::write).collect(Collectors.joining("\n")));
  }

  private static Request withText(String method, String path, String json) {
    byte[] text = json.getBytes(StandardCharsets.UTF_8);
    return new Request(method, path, Map.of("Content-Type", "application/json"), text, null, Repetition.PATIENT, Traffic.CALL);
  }

  Request with(String name, String value) {
    Map<String, String> all = new HashMap<>(headers);
    all.put(name, value);
    return new Request(method, path, all, body, field, repetition, traffic);
  }

  /** Lets a member that is cut off from its cluster answer from its own data. */
  Request allowingStale(boolean isAllowed) {
    return isAllowed ? with("Meridian-Allow-Stale", "true") : this;
  }

  Request expecting(String name) {
    return new Request(method, path, headers, body, name, repetition, traffic);
  }

  Request repeated(Repetition other) {
    return new Request(method, path, headers, body, field, other, traffic);
  }

  Request as(Traffic other) {
    return new Request(method, path, headers, body, field, repetition, other);
  }

  Request reserved() {
    return as(Traffic.RESERVED);
  }

  boolean isCall() {
    return traffic == Traffic.CALL;
  }

  /** Lets members apply the request at most once, however often it is sent. */
  Request asWrite() {
    return with(REQUEST_ID, UUID.randomUUID().toString());
  }

  boolean isWrite() {
    return headers.containsKey(REQUEST_ID);
  }

  boolean isForEvents() {
    return Events.MEDIA_TYPE.equals(headers.get("Accept"));
  }
}
