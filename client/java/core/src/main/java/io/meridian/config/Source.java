package io.meridian.config;

/**
 * Where the agent has its documents from.
 *
 * @param state that of the live values
 * @param trouble why the agent does not follow the members; otherwise null
 */
record Source(State state, MeridianException trouble) {
  static final Source MEMBER = new Source(State.CONNECTED, null);

  /** Reads the header {@code Meridian-Source} or the event {@code source}. The message may be empty. */
  static Source of(String name, String message) {
    if (name.equals("member")) {
      return MEMBER;
    }
    String problem = message.isEmpty() ? "no member answers the agent" : message;
    return new Source(name.equals("disk") ? State.FROM_CACHE : State.STALE, new MeridianException(MeridianException.UNAVAILABLE, problem));
  }
}
