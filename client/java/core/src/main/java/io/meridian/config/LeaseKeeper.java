package io.meridian.config;

import java.lang.System.Logger.Level;
import java.security.SecureRandom;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** Renews a lease until it is closed or lost. Its time counts from the start of a request, so it ends here no later than at the members. */
final class LeaseKeeper implements KeyTasks.Task {
  private static final SecureRandom RANDOM = new SecureRandom();
  static final String NOT_FOUND = "LEASE_NOT_FOUND";

  /** Chosen here, so that a repeated request cannot take a second lease. */
  final long id = RANDOM.nextLong(1, Long.MAX_VALUE);

  /** Completed by the thread that renews. */
  final CompletableFuture<Void> lost = new CompletableFuture<>();

  private final MeridianClient client;
  private long ttlMillis;
  private Deadline renewal;

  /** Guarded by this object, like the next two. */
  private Deadline end;

  private boolean isLost;
  private boolean isClosed;

  private LeaseKeeper(MeridianClient client) {
    this.client = client;
  }

  /** Creates a lease that has enough time left for its first renewal. */
  static LeaseKeeper grant(MeridianClient client, long seconds) {
    LeaseKeeper keeper = create(client, seconds);
    // After a slow grant, little or nothing of the time would be left.
    if (keeper.renewal.leftMillis() <= 0 && !keeper.renew(Members.REQUEST_MILLIS, 0)) {
      throw new MeridianException(NOT_FOUND, "the lease has ended before a member confirmed it", "choose a longer time to live", 0, null);
    }
    return keeper;
  }

  static LeaseKeeper create(MeridianClient client, long seconds) {
    LeaseKeeper keeper = new LeaseKeeper(client);
    Deadline start = Deadline.after(0);
    long granted = seconds;
    try {
      Request request = Request.json("POST", "/v3/lease/grant", Map.of("ID", Long.toString(keeper.id), "TTL", Long.toString(seconds)));
      granted = Math.max(seconds, Json.number(client.members().send(request.asWrite(), Members.REQUEST_MILLIS).fields().get("TTL")));
    } catch (MeridianException error) {
      if (!error.code().equals("ALREADY_APPLIED") && !error.code().equals("LEASE_EXISTS")) {
        throw error;
      }
    }
    keeper.extend(start, granted);
    return keeper;
  }

  private synchronized void extend(Deadline start, long seconds) {
    ttlMillis = seconds * 1_000;
    renewal = start.plus(ttlMillis / 3);
    end = start.plus(ttlMillis);
  }

  private Request request(String call) {
    return Request.json("POST", "/v3/lease/" + call, Map.of("ID", Long.toString(id))).repeated(Request.Repetition.URGENT).reserved();
  }

  /** Returns false if the lease has ended. */
  private boolean renew(long millis, long attemptMillisMin) {
    Members.Answer answer = client.members().send(request("keepalive"), millis, attemptMillisMin);
    // The answer is a stream with one line.
    Map<String, String> line = Json.membersOrNone(answer.body().lines().filter(text -> !text.isBlank()).findFirst().orElse(""));
    if (!line.containsKey("result")) {
      throw Answers.error(0, Map.of(), line);
    }
    long seconds = Json.number(Json.membersOrNone(line.get("result")).get("TTL"));
    if (seconds > 0) {
      extend(answer.sent(), seconds);
    }
    return seconds > 0;
  }

  /** Also true before the thread has noticed, for example after a pause of the program. */
  synchronized boolean isLost() {
    isLost |= !isClosed && end.leftMillis() <= 0;
    return isLost;
  }

  synchronized long leftMillis() {
    return end.leftMillis();
  }

  /** Reports the loss of a lease that is not renewed. */
  void noticeExpiry() {
    if (isLost()) {
      lost.complete(null);
    }
  }

  /** Whether the lease is lost or closed. */
  synchronized boolean hasEnded() {
    return isClosed || isLost();
  }

  @Override
  public void run() {
    if (keep()) {
      client.keyTasks().remove(this);
      lost.complete(null);
    }
  }

  /** Renews the lease. Returns true when it is lost, and false when it is closed. */
  private boolean keep() {
    String reason = "its time has passed without a renewal";
    while (awaitRenewal()) {
      try {
        // A slow member can answer, and two silent ones leave time for a third.
        if (!renew(Math.max(1, Math.min(end.leftMillis(), Members.REQUEST_MILLIS)), ttlMillis / 4)) {
          reason = "a member says that it has ended";
          break;
        }
      } catch (MeridianException error) {
        reason = error.getMessage();
        if (error.code().equals(NOT_FOUND)) {
          break;
        }
        renewal = Deadline.after(Math.min(Math.min(ttlMillis / 10, 1_000), end.leftMillis()));
      }
    }
    synchronized (this) {
      if (isClosed) {
        return false;
      }
      isLost = true;
    }
    Log.write(Level.WARNING, this + " is lost: " + reason);
    return true;
  }

  private synchronized boolean awaitRenewal() {
    Thread.interrupted();
    return !renewal.await(this, () -> isClosed) && !isLost();
  }

  @Override
  public void close(Deadline deadline) {
    synchronized (this) {
      if (isClosed) {
        return;
      }
      isClosed = true;
      notifyAll();
    }
    client.keyTasks().remove(this);
    try {
      // Also if it counts as lost here: members keep a lease longer after they have changed their leader.
      client.members().send(request("revoke"), Math.max(1, deadline.leftMillis()));
    } catch (MeridianException error) {
      if (!error.code().equals(NOT_FOUND)) {
        Log.write(Level.INFO, this + " was not revoked, and ends after its time: " + error.getMessage());
      }
    }
  }

  @Override
  public String toString() {
    return "lease " + Long.toHexString(id);
  }
}
