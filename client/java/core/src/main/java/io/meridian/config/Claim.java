package io.meridian.config;

import io.meridian.config.Registration.State;
import java.lang.System.Logger.Level;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** What a client knows about a registered key. The registrar guards it. */
final class Claim {
  /**
   * One attempt to write or delete a key. It can be repeated without harm, so it needs no request id.
   *
   * @param owner null for a deletion, like the lease
   * @param expected the lease that the key must have; zero stands for an absent key and for one without a lease
   */
  record Step(Claim claim, Registration owner, LeaseKeeper lease, long expected, boolean isBlind) {
    Step with(LeaseKeeper other, boolean isBlindNow) {
      return new Step(claim, owner, other, expected, isBlindNow);
    }

    /** Changes the key if it has the expected lease, and otherwise reads it. */
    Map<String, Object> transaction() {
      KeyRange key = claim.key;
      Map<String, Object> change =
          owner == null
              ? Map.of("request_delete_range", key.json(Map.of()))
              : Map.of("request_put", key.json(Map.of("value", KeyRange.encoded(owner.value), "lease", Long.toString(lease.id))));
      return Map.of(
          "compare", List.of(key.json(Map.of("target", "LEASE", "lease", Long.toString(expected)))),
          "success", List.of(change),
          "failure", List.of(Map.of("request_range", key.json(Map.of()))));
    }
  }

  /** The id of no lease, so a step that expects it only reads the key. */
  private static final long NO_LEASE = -1;

  /** The time until a key is compared again after a permanent error, or if it cannot be watched. */
  private static final long CHECK_MILLIS = 3_000;

  private static final long WATCH_REFUSAL_MILLIS = 300_000;

  final KeyRange key;

  /** Null while the key has to be deleted. */
  Registration owner;

  /** That of the last step; null before the first one. */
  LeaseKeeper lease;

  /** A lease of this client on which the key was seen last; otherwise zero. */
  long ownLease;

  /** Whether the key may have changed since the last step began. */
  boolean isDue;

  /** Whether the current stream asks for the key. */
  boolean isInStream;

  private State state = State.WAITING;
  private boolean isWatched;

  /** Whether the caller may not read the key. It then has a lease of its own, whose end deletes no key of another process. */
  private boolean isBlind;

  /** The time of the next step; null if only an event causes one. */
  private Deadline check;

  private Deadline nextWatch = Deadline.after(0);

  /** Whether the log has a problem since the key was written last, and whether it has named another process. */
  private boolean isWarned;

  private boolean isTakenWarned;

  Claim(KeyRange key) {
    this.key = key;
  }

  State state() {
    return owner == null || lease == null || lease.hasEnded() ? State.WAITING : state;
  }

  boolean needsStep() {
    return isDue || (check != null ? check.leftMillis() <= 0 : lease != null && lease.hasEnded());
  }

  /** Returns the next step without its lease. */
  Step begin() {
    isDue = false;
    check = null;
    // A registered key is probably in order, and writing it again would disturb its watchers.
    long expected = owner != null ? (state == State.REGISTERED ? 0 : ownLease) : ownLease == 0 ? NO_LEASE : ownLease;
    return new Step(this, owner, null, expected, isBlind && !lease.hasEnded());
  }

  void use(LeaseKeeper other) {
    state = other == lease ? state : State.WAITING;
    lease = other;
  }

  /**
   * Records the result of a step, and returns whether the key can be forgotten.
   *
   * @param found the entry, if the step has not changed the key; null if there is none
   * @param isOwn whether that has a lease of this client
   */
  boolean finish(Step step, boolean isChanged, KeyEntry found, boolean isOwn) {
    state = State.WAITING;
    ownLease = 0;
    isBlind = step.isBlind();
    if (step.owner() != null && (isChanged || found != null && isWanted(found))) {
      state = State.REGISTERED;
      ownLease = step.lease().id;
      if (isWarned) {
        Log.write(Level.INFO, key.name() + " is registered now");
      }
      isWarned = isTakenWarned = false;
    } else if (isOwn) {
      // The key has an earlier lease or value of this client, which the next step replaces.
      ownLease = found.lease();
      isDue = true;
      return false;
    } else if (step.owner() == null) {
      return owner == null;
    } else if (found == null || found.lease() == 0) {
      isDue = true;
      return false;
    } else {
      state = State.TAKEN;
      if (!isTakenWarned) {
        Log.write(Level.WARNING, "another process has registered the " + key.name() + "; it is written when that registration ends");
      }
      isWarned = isTakenWarned = true;
    }
    check = isWatched || isBlind ? check : Deadline.after(CHECK_MILLIS);
    step.owner().isTold = true;
    return false;
  }

  /** Records a permanent error of a step. */
  void refuse(Step step, MeridianException error) {
    check = Deadline.after(CHECK_MILLIS);
    state = lease != null && ownLease == lease.id ? state : State.WAITING;
    if (step.owner() != null && !step.owner().isTold) {
      step.owner().refusal = error;
      step.owner().isTold = true;
    } else if (!isWarned) {
      isWarned = true;
      Log.write(Level.WARNING, "the registration of the " + key.name() + " is refused; the client keeps trying: " + error.getMessage());
    }
  }

  private boolean isWanted(KeyEntry entry) {
    return owner != null && lease != null && entry.lease() == lease.id && Arrays.equals(entry.value(), owner.value);
  }

  boolean wantsWatch() {
    return owner != null && lease != null && !isBlind && nextWatch.leftMillis() <= 0;
  }

  /** Records that a watch has begun, before which the key may have changed. */
  void watched() {
    isWatched = true;
    isDue |= !isBlind;
  }

  /** Records an event. The entry of a deletion has no lease. */
  void changed(KeyEntry entry) {
    if (!isBlind && !isWanted(entry)) {
      isDue = true;
      // If the next step is refused, a key that has left its lease must not count as registered.
      ownLease = entry.lease() == ownLease ? ownLease : 0;
    }
  }

  /** Lets the key be compared regularly, until a watch begins again. */
  void unwatch(boolean isRefused) {
    check = check == null && isWatched && !isBlind ? Deadline.after(CHECK_MILLIS) : check;
    nextWatch = isRefused ? Deadline.after(WATCH_REFUSAL_MILLIS) : nextWatch;
    isInStream = isWatched = false;
  }
}
