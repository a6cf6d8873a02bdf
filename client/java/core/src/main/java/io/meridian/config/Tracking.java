package io.meridian.config;

import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Supplier;

/** Sends the events of experiments in batches. Each has an id, so members count it once even if it is sent again. */
final class Tracking {
  private static final int WAITING_MAX = 200_000;
  private static final int BATCH_MAX = 500;
  // Members accept requests of 1 MiB.
  private static final int BATCH_BYTES_MAX = 256 << 10;
  private static final long DELAY_MILLIS = 1_000;

  private final MeridianClient client;
  private final String path;

  /** Events stay here until a member has answered. Guarded by this object, like the next three. */
  private final Deque<Map<String, Object>> waiting = new ArrayDeque<>();

  private long dropped;
  private boolean isScheduled;
  private boolean isLogged;

  Tracking(MeridianClient client, String path) {
    this.client = client;
    this.path = path;
  }

  void addNamed(String name, Map<String, ?> context, Map<String, ?> details) {
    Map<String, Object> sent = Contexts.attributes(details);
    // Without its value, the event would count as 1.
    if (details.get("value") != null && sent.get("value") == null) {
      logLoss("the value is not a finite number");
    } else {
      add(Map.of("name", name, "details", sent), context);
    }
  }

  void add(Map<String, ?> fields, Map<String, ?> context) {
    Map<String, Object> event = new HashMap<>(fields);
    event.putAll(
        Map.of("context", Contexts.attributes(context), "id", UUID.randomUUID().toString(), "timestamp", System.currentTimeMillis()));
    synchronized (this) {
      if (waiting.size() >= WAITING_MAX) {
        dropped++;
        return;
      }
      waiting.add(event);
      schedule();
    }
  }

  private synchronized void schedule() {
    if (!isScheduled && !waiting.isEmpty()) {
      isScheduled = true;
      client.flags().after(DELAY_MILLIS, this::sendAndContinue);
    }
  }

  private void sendAndContinue() {
    try {
      send(() -> Deadline.after(Members.REQUEST_MILLIS));
    } finally {
      synchronized (this) {
        isScheduled = false;
        schedule();
      }
    }
  }

  /** Sends the events that are waiting now. Returns false if no member has answered in time. */
  boolean send(Supplier<Deadline> batchDeadline) {
    logDropped();
    int left = size();
    while (left > 0) {
      List<Map<String, Object>> batch = fitting(next());
      left -= batch.size();
      Deadline deadline = batchDeadline.get();
      if (batch.isEmpty() || deadline.leftMillis() <= 0) {
        return batch.isEmpty();
      }

      MeridianException refusal = null;
      try {
        Request request = Request.json("POST", path, Map.of("events", batch)).expecting("");
        logInvalid(Json.membersOrNone(client.members().send(request, deadline.leftMillis()).body()));
      } catch (MeridianException error) {
        if (!error.isLasting()) {
          return false;
        }
        refusal = error;
      }
      finish(batch, refusal);
      client.flags().noteProgress();
    }
    return true;
  }

  synchronized int size() {
    return waiting.size();
  }

  private synchronized List<Map<String, Object>> next() {
    return waiting.stream().limit(BATCH_MAX).toList();
  }

  /** The first events that fit into a request. An oversized one is sent alone, so that no others are rejected with it. */
  private static List<Map<String, Object>> fitting(List<Map<String, Object>> events) {
    List<Map<String, Object>> batch = new ArrayList<>();
    long bytes = 0;
    for (Map<String, Object> event : events) {
      bytes += Json.write(event).getBytes(StandardCharsets.UTF_8).length;
      if (bytes > BATCH_BYTES_MAX && !batch.isEmpty()) {
        break;
      }
      batch.add(event);
    }
    return batch;
  }

  private static void logInvalid(Map<String, String> outcomes) {
    if (outcomes.containsKey("errorDetails")) {
      Log.write(Level.WARNING, outcomes.get("invalid") + " events of experiments are dropped: " + Json.text(outcomes.get("errorDetails")));
    }
  }

  private synchronized void finish(List<Map<String, Object>> batch, MeridianException refusal) {
    for (Map<String, Object> event : batch) {
      // The thread that closes the client may have sent the same batch.
      if (waiting.peek() == event) {
        waiting.remove();
      }
    }
    if (refusal == null) {
      isLogged = false;
    } else {
      logLoss(refusal.code().equals("NO_SUCH_PATH") ? "they need an environment; select one for the flags" : refusal.getMessage());
    }
  }

  private synchronized void logDropped() {
    if (dropped > 0) {
      Log.write(Level.WARNING, dropped + " events of experiments are dropped: too many were waiting for a member; call `flush` regularly");
      dropped = 0;
    }
  }

  private synchronized void logLoss(String reason) {
    if (!isLogged) {
      isLogged = true;
      Log.write(Level.WARNING, "events of experiments are dropped: " + reason);
    }
  }
}
