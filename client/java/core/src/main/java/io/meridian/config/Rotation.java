package io.meridian.config;

import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/** Chooses the member for the next request: the best one that has not asked for a pause. */
final class Rotation {
  private record Refusal(MeridianException error, Deadline end) {}

  private static final long RETRY_AFTER_SECONDS_MAX = 300;

  /** By member; null if it has never asked for a pause. */
  private final Refusal[] refusals;

  private final Ranking ranking;
  private long silentSinceNanos;
  private boolean isSilent;

  Rotation(Ranking ranking) {
    this.ranking = ranking;
    refusals = new Refusal[ranking.ordered().size()];
  }

  /** Throws the error of a member if all have asked for a pause, unless the request is urgent. */
  synchronized int choose(boolean isUrgent) {
    List<Integer> ordered = ranking.ordered();
    int preferred =
        ordered.stream()
            .filter(member -> isUrgent || leftMillis(member) == 0)
            .findFirst()
            .orElseThrow(() -> refusals[ordered.get(0)].error().again());
    ranking.use(preferred);

    if (!isSilent) {
      isSilent = true;
      silentSinceNanos = System.nanoTime();
    }
    return preferred;
  }

  synchronized void leave(int failed) {
    if (leftMillis(failed) > 0 && refusals[failed].error().status() == 429) {
      // A rate limit is no reason to leave the region.
      ranking.passOver(failed);
    } else {
      ranking.fail(failed, leftMillis(failed));
    }
  }

  /** Follows the header {@code Retry-After}, which may be null. A rate limit applies to all members, and status 503 to one. */
  synchronized void refused(int member, MeridianException error, String seconds) {
    if (seconds == null || !seconds.matches("[0-9]{1,9}")) {
      return;
    }
    Deadline end = Deadline.after(Math.min(Long.parseLong(seconds), RETRY_AFTER_SECONDS_MAX) * 1_000 + 1);
    // A member that is cut off refuses what needs a leader, and still serves the rest.
    boolean isBusy = error.status() == 503 && !ranking.isCutOff(member);
    for (int other = 0; other < refusals.length; other++) {
      boolean applies = error.status() == 429 || isBusy && other == member;
      if (applies && leftMillis(other) < end.leftMillis()) {
        refusals[other] = new Refusal(error, end);
      }
    }
  }

  /** The time until a member accepts requests, and up to half of it more, so that refused programs do not return together. */
  synchronized long requestedPauseMillis() {
    long shortest = Long.MAX_VALUE;
    for (int member = 0; member < refusals.length; member++) {
      shortest = Math.min(shortest, leftMillis(member));
    }
    return shortest + ThreadLocalRandom.current().nextLong(shortest / 2 + 1);
  }

  private long leftMillis(int member) {
    return refusals[member] == null ? 0 : Math.max(0, refusals[member].end().leftMillis());
  }

  synchronized void answered() {
    isSilent = false;
  }

  /** How long requests have been waiting for any member. */
  synchronized long silentMillis() {
    return isSilent ? (System.nanoTime() - silentSinceNanos) / 1_000_000 : 0;
  }
}
