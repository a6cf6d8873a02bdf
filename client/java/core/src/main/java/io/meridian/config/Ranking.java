package io.meridian.config;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.IntConsumer;

/**
 * The order in which a client uses its members: see "Regions" in docs/clients/behaviour.md.
 *
 * <p>All members are probed side by side at the start and after a failure, so no request has to
 * find out which of them are silent. Otherwise only those are probed that could be better than the
 * one in use. Requests and heartbeats start the probes; there is no timer.
 */
final class Ranking {
  static final long PROBE_MILLIS = 2_000;

  /** The shortest time between two probes of a member after failures. */
  private static final long SURVEY_MILLIS = 1_000;

  /** The same to find a better member. */
  private static final long REVIEW_MILLIS = 5_000;

  /** Up to twice as long at random, so that programs do not return to a member together. */
  private static final long FAILED_MILLIS = 5_000;

  /** How suitable a member is. The first is the best. */
  private enum Rank {
    NEAR(25),
    DISTANT(250),
    CUT_OFF(1_000),
    FAILED(1_000),
    SILENT(PROBE_MILLIS);

    /**
     * How long requests wait for further answers after one of this rank. Even the best one waits
     * for its equals, because all programs would otherwise use the fastest member.
     */
    final long patienceMillis;

    Rank(long patienceMillis) {
      this.patienceMillis = patienceMillis;
    }

    boolean isBetterThan(Rank other) {
      return compareTo(other) < 0;
    }

    Rank atBest(Rank limit) {
      return isBetterThan(limit) ? limit : this;
    }
  }

  private static final class Member {
    /** The result of the last probe, regardless of the region. */
    Rank health = Rank.NEAR;

    /** Null until it has answered. */
    String region;

    /** It counts as silent until its probe is answered, and requests wait for that. */
    boolean isAwaited;

    boolean isProbed;
    Deadline probedAt = Deadline.after(-REVIEW_MILLIS);
    Deadline failedUntil = Deadline.after(0);
  }

  private final IntConsumer startProbe;
  private final List<Member> members = new ArrayList<>();

  /** Decides between equals. The member in use is the first one. */
  private final List<Integer> order = new ArrayList<>();

  private String region = "";

  /** Null before the first probe. */
  private Deadline decideAt;

  /** {@code startProbe} must not block, and leads to a call of {@link #record}. */
  Ranking(int count, IntConsumer startProbe) {
    this.startProbe = startProbe;
    for (int at = 0; at < count; at++) {
      members.add(new Member());
      order.add(at);
    }
    Collections.shuffle(order);
  }

  /** Sets the region of the program, unless it has one. */
  synchronized void prefer(String name) {
    region = region.isEmpty() ? name : region;
  }

  /** The members, beginning with the best one. */
  synchronized List<Integer> ordered() {
    List<Rank> ranks = members.stream().map(this::rank).toList();
    return order.stream().sorted(Comparator.comparing(ranks::get)).toList();
  }

  /** Prefers a member to its equals. */
  synchronized void use(int at) {
    order.add(0, order.remove(order.indexOf(at)));
    review(rank(members.get(at)));
  }

  /** Prefers the equals of a member. */
  synchronized void passOver(int at) {
    order.add(order.remove(order.indexOf(at)));
  }

  /** Avoids a member for some seconds, and at least for the pause that it has asked for. */
  synchronized void fail(int at, long pauseMillis) {
    long millis = ThreadLocalRandom.current().nextLong(FAILED_MILLIS, 2 * FAILED_MILLIS);
    members.get(at).failedUntil = Deadline.after(Math.max(pauseMillis, millis));
    passOver(at);
    survey();
  }

  /** Notes an answer from old data. The other members may be out of reach now, too. */
  synchronized void noteStale(int at) {
    if (!isCutOff(at)) {
      members.get(at).health = Rank.CUT_OFF;
      survey();
    }
  }

  synchronized boolean isCutOff(int at) {
    return members.get(at).health == Rank.CUT_OFF;
  }

  /** Whether a stream should leave its member. Failures of other requests are no reason. */
  synchronized boolean isOutranked(int at) {
    Rank own = standing(members.get(at));
    review(own);
    return members.stream().map(this::rank).anyMatch(other -> other.isBetterThan(own) && other.isBetterThan(Rank.FAILED));
  }

  /** Waits until enough probes are answered to choose a member, at most for this time. */
  synchronized void settle(long millis) {
    Deadline deadline = Deadline.after(millis);
    if (decideAt == null) {
      survey();
    }

    try {
      while (members.stream().anyMatch(member -> member.isAwaited)) {
        long left = Math.min(deadline.leftMillis(), decideAt.leftMillis());
        if (left <= 0) {
          return;
        }
        wait(left);
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Ends a probe. Agents and earlier members count as current, and have no region.
   *
   * @param answer null if there is none
   */
  synchronized void record(int at, Connection.Head answer) {
    Member member = members.get(at);
    member.isProbed = false;
    member.isAwaited = false;
    if (answer != null && Answers.hasOwnHeader(answer)) {
      member.health = "false".equals(answer.headers().get("meridian-current")) ? Rank.CUT_OFF : Rank.NEAR;
      member.region = answer.headers().getOrDefault("meridian-region", "");
    } else {
      member.health = answer == null ? Rank.SILENT : Rank.FAILED;
    }

    if (decideAt != null && rank(member).patienceMillis < decideAt.leftMillis()) {
      decideAt = Deadline.after(rank(member).patienceMillis);
    }
    notifyAll();
  }

  private Rank distance(Member member) {
    return region.isEmpty() || member.region == null || member.region.equals(region) ? Rank.NEAR : Rank.DISTANT;
  }

  private Rank standing(Member member) {
    return member.health.atBest(distance(member));
  }

  private Rank rank(Member member) {
    return member.isAwaited ? Rank.SILENT : standing(member).atBest(member.failedUntil.leftMillis() > 0 ? Rank.FAILED : Rank.NEAR);
  }

  private void survey() {
    // Each probe costs a TLS handshake, which a cluster without a leader may be too busy for.
    boolean isOutage = members.stream().noneMatch(member -> member.health.isBetterThan(Rank.CUT_OFF));
    for (int at : order) {
      if (probe(at, isOutage ? REVIEW_MILLIS : SURVEY_MILLIS) && members.get(at).health != Rank.SILENT) {
        members.get(at).isAwaited = true;
        decideAt = Deadline.after(PROBE_MILLIS);
      }
    }
  }

  private void review(Rank used) {
    for (int at : order) {
      if (distance(members.get(at)).isBetterThan(used)) {
        probe(at, REVIEW_MILLIS);
      }
    }
  }

  private boolean probe(int at, long intervalMillis) {
    Member member = members.get(at);
    if (members.size() < 2 || member.isProbed || member.probedAt.plus(intervalMillis).leftMillis() > 0) {
      return false;
    }
    member.isProbed = true;
    member.probedAt = Deadline.after(0);
    startProbe.accept(at);
    return true;
  }
}
