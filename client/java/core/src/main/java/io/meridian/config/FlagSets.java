package io.meridian.config;

import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The flags that a client has opened, and the threads for their requests in the background. */
final class FlagSets {
  private record Key(String application, Target target, Path cache) {}

  private static final int SETS_MAX = 1_024;

  private final MeridianClient client;
  private final Map<Key, Flags> sets = new HashMap<>();
  private final Worker worker = new Worker("meridian-flags", 4);
  private final Worker evaluations = new Worker("meridian-evaluations", 64);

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

  /** Sends the last counts and events. */
  void flushLast(long millis) {
    if (!flush(millis)) {
      Log.write(Level.WARNING, "the last events of experiments or the usage of flags are lost: no member has answered");
    }
  }

  /** Returns false if counts or events still wait for a member. */
  boolean flush(long millis) {
    List<Flags> open;
    synchronized (this) {
      open = List.copyOf(sets.values());
    }
    Deadline deadline = Deadline.after(millis);
    return open.stream().map(flags -> flags.flush(deadline)).reduce(true, Boolean::logicalAnd);
  }

  void close(long millis) {
    worker.close(millis);
    evaluations.close(millis);
  }
}
