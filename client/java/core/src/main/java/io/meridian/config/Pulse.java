package io.meridian.config;

import java.time.Instant;

/**
 * The time until which the last sign of a member counts. States are calculated from it on reading, because the thread that would change
 * them may not have run yet, for example after a pause of the program.
 */
final class Pulse {
  /** How long the answer to a single read counts: three heartbeats. */
  static final long READ_MILLIS = 3_000;

  private volatile Deadline end = Deadline.after(0);

  /** Lets the pulse last for a time from now on. */
  void beat(long millis) {
    end = Deadline.after(millis);
  }

  boolean isAlive() {
    return end.leftMillis() > 0;
  }

  /** The status of a value after the end of this pulse. */
  Status withoutHeartbeat(Status status) {
    if (status.state() != State.CONNECTED) {
      return status;
    }
    Instant ended = Instant.now().plusMillis(Math.min(end.leftMillis(), 0));
    return status
        .withState(State.STALE, ended.isAfter(status.since()) ? ended : status.since())
        .withTrouble(new MeridianException(MeridianException.UNAVAILABLE, "the program has not received a heartbeat of a member in time"));
  }
}
