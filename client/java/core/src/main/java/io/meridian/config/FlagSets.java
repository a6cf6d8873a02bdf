package io.meridian.config;

import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/** The flags that a client has opened, and the threads for their requests in the background. */
final class FlagSets {
  private record Key(String application, Target target, Path cache) {}

  private static final int SETS_MAX = 1_024;
  private static final long LAST_EVENTS_MILLIS_MAX = 30_000;

  private final MeridianClient client;
  private final Map<Key, Flags> sets = new HashMap<>();
  private final Worker worker = new Worker("meridian-flags", 4);
  private final Worker evaluations = new Worker("meridian-evaluations", 64);
  private volatile Deadline lastProgress = Deadline.after(0);

  FlagSets(MeridianClient client) {
    this.client = client;
  }

  Flags open(String application, Target target, Path cache) {
    Flags flags;
    synchronized (this) {
      Key key = new Key(application, target, cache);
      if (sets.size() >= SETS_MAX && !sets.containsKey(key)) {
        throw MeridianException.invalidSettings("a client follows the flags of at most " + SETS_MAX + " applications and instances", null);
      }
      flags = sets.computeIfAbsent(key, absent -> new Flags(client, application, target, cache));
    }
    flags.open();
    return flags;
  }

  /** Runs a task that sends a request. */
  void after(long millis, Runnable task) {
    client.timers().after(millis, () -> worker.add(task));
  }

  /** Runs a request for which a caller waits. */
  void evaluate(Runnable task) {
    evaluations.add(task);
  }

  void noteProgress() {
    lastProgress = Deadline.after(0);
  }

  /** Sends the last counts and events. Each answer extends the wait, so that a backlog is sent, but an outage costs only this time. */
  void flushLast(long millis) {
    noteProgress();
    Deadline end = Deadline.after(LAST_EVENTS_MILLIS_MAX);
    if (!flush(() -> Deadline.after(Math.min(lastProgress.plus(millis).leftMillis(), end.leftMillis())))) {
      int events = all().stream().mapToInt(Flags::waitingEvents).sum();
      String lost = events > 0 ? events + " events of experiments are lost" : "the last usage of flags is lost";
      Log.write(Level.WARNING, lost + ": no member has answered; call `flush` earlier");
    }
  }

  /** Returns false if counts or events still wait for a member. */
  boolean flush(long millis) {
    Deadline deadline = Deadline.after(millis);
    return flush(() -> deadline);
  }

  private boolean flush(Supplier<Deadline> deadline) {
    return all().stream().map(flags -> flags.flush(deadline)).reduce(true, Boolean::logicalAnd);
  }

  private synchronized List<Flags> all() {
    return List.copyOf(sets.values());
  }

  void close(long millis) {
    worker.close(millis);
    evaluations.close(millis);
  }
}
