package io.meridian.config;

import io.meridian.config.Claim.Step;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Keeps all registered keys of a client, with one request at a time, one stream, and one lease for each time to live.
 *
 * <pre>
 *   new or closed registration, event, new stream, lost lease --> the key is due --> a step compares it and corrects it
 * </pre>
 *
 * <p>Only steps decide who has a key. Events merely say when to look. The monitor of this object guards the claims.
 */
final class Registrar implements KeyTasks.Task {
  /** How often lost leases are looked for. */
  private static final long TICK_MILLIS = 500;

  /** The request for the stream has all keys, and is sent before the first answer is read. */
  private static final int CLAIMS_MAX = 4_096;

  private static final int STEPS_MAX = 64;
  private static final long START_MILLIS = 3_000;
  private static final long CLOSE_MILLIS = 2_000;

  private final MeridianClient client;
  private final Map<ByteBuffer, Claim> claims = new LinkedHashMap<>();
  private final ClaimSteps steps;
  private final ClaimWatch watch;
  private boolean isStarted;
  private volatile boolean isClosed;

  /** Whether the thread has to look for due keys. */
  private boolean isAwake;

  Registrar(MeridianClient client) {
    this.client = client;
    steps = new ClaimSteps(client, this);
    watch = new ClaimWatch(client, this);
  }

  /** Returns after the first attempt, or after a short wait for a member. Throws a permanent error of that attempt. */
  synchronized Registration add(KeyRange key, byte[] value, long seconds) {
    // All registrations of a program together wait once for an outage.
    Deadline patience = Deadline.after(START_MILLIS - client.members().rotation.silentMillis());
    ByteBuffer name = ByteBuffer.wrap(key.first());
    if (claims.size() >= CLAIMS_MAX && !claims.containsKey(name)) {
      throw MeridianException.invalidSettings("a client has at most " + CLAIMS_MAX + " registrations: close some", null);
    } else if (!isStarted) {
      client.keyTasks().start("meridian-registrations", this);
      client.threads().keepRunning("meridian-registered-keys", watch);
      isStarted = true;
    }
    Claim claim = claims.computeIfAbsent(name, absent -> new Claim(key));
    Registration replaced = claim.owner;
    Registration added = new Registration(this, claim, value, seconds);
    give(claim, added);
    patience.await(this, () -> added.isTold || isClosed);
    added.isTold = true;
    if (added.refusal == null && !isClosed) {
      return added;
    } else if (claim.owner == added) {
      give(claim, replaced == null || replaced.isClosed ? null : replaced);
    }
    throw isClosed ? MeridianException.closed() : added.refusal.again();
  }

  synchronized void remove(Registration registration) {
    Claim claim = registration.claim;
    registration.isClosed = true;
    if (claim.owner == registration) {
      Deadline patience = Deadline.after(CLOSE_MILLIS - client.members().rotation.silentMillis());
      give(claim, null);
      patience.await(this, () -> isClosed || claim.owner != null || claims.get(ByteBuffer.wrap(claim.key.first())) != claim);
    }
  }

  private void give(Claim claim, Registration owner) {
    claim.owner = owner;
    claim.isDue = true;
    wake();
  }

  synchronized void wake() {
    isAwake = true;
    notifyAll();
  }

  synchronized List<Claim> claims() {
    return List.copyOf(claims.values());
  }

  /** Ends the claim of a deleted key. */
  synchronized void forget(Claim claim) {
    claims.remove(ByteBuffer.wrap(claim.key.first()), claim);
  }

  boolean isClosed() {
    return isClosed;
  }

  @Override
  public void run() {
    for (int failures = 0; !isClosed; ) {
      List<Step> due = dueSteps();
      try {
        steps.take(due);
        failures = 0;
      } catch (RuntimeException error) {
        if (failures == 0 && !isClosed) {
          String first = due.get(0).claim().key.name();
          Log.write(Level.WARNING, "registrations cannot be written, such as the " + first + "; the client keeps trying: " + error.getMessage());
        }
        repeat(due, Members.pauseMillis(failures++) + client.members().rotation.requestedPauseMillis());
      }
      if (due.isEmpty()) {
        steps.revokeAllBut(usedLeases());
        awaitWork();
      }
    }
  }

  private synchronized List<Step> dueSteps() {
    isAwake = false;
    return claims.values().stream().filter(Claim::needsStep).limit(STEPS_MAX).toList().stream().map(Claim::begin).toList();
  }

  private synchronized void repeat(List<Step> failed, long pauseMillis) {
    failed.forEach(step -> step.claim().isDue = true);
    Deadline.after(pauseMillis).await(this, () -> isClosed);
  }

  private synchronized void awaitWork() {
    Deadline.after(TICK_MILLIS).await(this, () -> isAwake);
  }

  private synchronized Set<Long> usedLeases() {
    Set<Long> used = new HashSet<>();
    for (Claim claim : claims.values()) {
      used.add(claim.ownLease);
      used.add(claim.lease == null ? 0 : claim.lease.id);
    }
    return used;
  }

  /** The keys end with their leases, which are tasks of their own. */
  @Override
  public void close(Deadline deadline) {
    synchronized (this) {
      // A start that was refused because of too many tasks can be tried again.
      isClosed = isStarted;
      wake();
    }
    watch.restart();
  }
}
