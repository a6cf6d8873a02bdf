package io.meridian.config;

import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.ServiceConfigurationError;
import java.util.ServiceLoader;

/** The flags that a client has opened, and the threads for their requests in the background. */
final class FlagSets {
  private record Key(String application, Target target, Path cache) {}

  /** Initialised when the first flags are opened. */
  private static final class Installed {
    /** Null if the optional artifact is missing. */
    static final FlagEvaluator EVALUATOR = load();

    private static FlagEvaluator load() {
      try {
        return ServiceLoader.load(FlagEvaluator.class, FlagEvaluator.class.getClassLoader()).findFirst().orElse(null);
      } catch (ServiceConfigurationError | LinkageError broken) {
        Log.write(Level.WARNING, "flags with rules are asked from a member, because meridian-config-evaluator cannot be loaded: " + broken);
        return null;
      }
    }
  }

  private static final int SETS_MAX = 1_024;

  private final MeridianClient client;
  private final Map<Key, Flags> sets = new HashMap<>();
  private final Worker worker = new Worker("meridian-flags", 4);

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
    flags.open(Installed.EVALUATOR);
    return flags;
  }

  /** Runs a task that sends a request. */
  void after(long millis, Runnable task) {
    client.timers().after(millis, () -> worker.add(task));
  }

  /** Sends the last counts and events. */
  void flush(long millis) {
    List<Flags> open;
    synchronized (this) {
      open = List.copyOf(sets.values());
    }
    Deadline deadline = Deadline.after(millis);
    open.forEach(flags -> flags.flush(deadline));
  }

  void close(long millis) {
    worker.close(millis);
  }
}
