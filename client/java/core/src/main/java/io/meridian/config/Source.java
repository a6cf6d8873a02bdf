package io.meridian.config;

import java.util.Map;

/**
 * Where the agent has its documents from.
 *
 * @param state that of the live values
 * @param trouble why the agent does not follow the members; otherwise null
 */
record Source(State state, MeridianException trouble) {
  static final Source MEMBER = new Source(State.CONNECTED, null);

  static Source ofHeaders(Map<String, String> headers) {
    return of(headers.getOrDefault("meridian-source", "member"), "", "");
  }

  /** Reads the event {@code source}. It has a code and a message if members reject the agent's credential. */
  static Source ofEvent(Map<String, String> data) {
    return of(Json.text(data.get("source")), Json.text(data.get("code")), Json.text(data.get("message")));
  }

  private static Source of(String name, String code, String message) {
    if (name.equals("member")) {
      return MEMBER;
    }
    return new Source(
        name.equals("disk") ? State.FROM_CACHE : State.STALE,
        new MeridianException(code.isEmpty() ? MeridianException.UNAVAILABLE : code, message.isEmpty() ? "no member answers the agent" : message));
  }
}
