package io.meridian.config;

import java.util.Map;

/**
 * Where the agent, or a member that is cut off, has its documents from.
 *
 * @param state that of the live values
 * @param trouble why they may be old; otherwise null
 */
record Source(State state, MeridianException trouble) {
  static final Source MEMBER = new Source(State.CONNECTED, null);
  static final String CUT_OFF = "MEMBER_CUT_OFF";

  static boolean isFromCutOffMember(Map<String, String> headers) {
    return "memory".equals(headers.get("meridian-source")) && !headers.containsKey("meridian-agent");
  }

  static MeridianException olderCopy() {
    return new MeridianException(CUT_OFF, "the member is cut off, and has older data than this program");
  }

  boolean isCutOff() {
    return trouble != null && trouble.code().equals(CUT_OFF);
  }

  static Source ofHeaders(Map<String, String> headers) {
    return of(headers.getOrDefault("meridian-source", "member"), isFromCutOffMember(headers) ? CUT_OFF : "", "");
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
        new MeridianException(
            code.isEmpty() ? MeridianException.UNAVAILABLE : code,
            message.isEmpty() ? "the agent or member has no contact with the cluster" : message));
  }
}
