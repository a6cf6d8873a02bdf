package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.LongAdder;

/** Counts the evaluations in the program by flag and variant, and reports them once a minute. Counts survive a failed report. */
final class FlagUsage {
  /** The evaluations with one result. */
  static final class Counter {
    private final LongAdder total = new LongAdder();

    /** Guarded by the usage. */
    private long reported;

    void increment() {
      total.increment();
    }
  }

  private record Key(String flag, String variant) {}

  private static final int COUNTERS_MAX = 50_000;

  /** As many as members accept flags. The others are in the next request. */
  private static final int COUNTERS_PER_REQUEST = 5_000;

  private final MeridianClient client;
  private final String application;
  private final String environment;
  private final Map<Key, Counter> counters = new ConcurrentHashMap<>();
  private volatile long intervalMillis = 60_000;

  FlagUsage(MeridianClient client, String application, String environment) {
    this.client = client;
    this.application = application;
    this.environment = environment;
  }

  /** The same counter for all revisions of a flag. Above the limit, one that is never reported. */
  Counter counter(String flag, String variant) {
    Counter found = counters.computeIfAbsent(new Key(flag, variant), absent -> counters.size() < COUNTERS_MAX ? new Counter() : null);
    return found == null ? new Counter() : found;
  }

  void start() {
    client.flags().after(
        intervalMillis,
        () -> {
          try {
            send(Deadline.after(Members.REQUEST_MILLIS));
          } finally {
            start();
          }
        });
  }

  /** Returns false if no member has answered. */
  boolean send(Deadline deadline) {
    try {
      while (deadline.leftMillis() > 0 && sendSome(deadline) == COUNTERS_PER_REQUEST) {
        // There may be more.
      }
      return deadline.leftMillis() > 0;
    } catch (MeridianException error) {
      Log.write(Level.DEBUG, "cannot report the usage of flags: " + error.getMessage());
      return error.isLasting();
    }
  }

  /** Returns the number of counters in the report. */
  private int sendSome(Deadline deadline) {
    Map<Key, Long> counts = take();
    if (counts.isEmpty()) {
      return 0;
    }
    Map<String, List<Object>> variants = new HashMap<>();
    counts.forEach(
        (key, count) ->
            variants.computeIfAbsent(key.flag(), absent -> new ArrayList<>()).add(Map.of("variant", key.variant(), "count", count)));
    List<?> flags = variants.entrySet().stream().map(flag -> Map.of("flag", flag.getKey(), "variants", flag.getValue())).toList();
    String path = "/v1/applications/" + Document.encoded(application) + "/flag-usage";
    try {
      Request request = Request.json("POST", path, Map.of("environment", environment, "flags", flags)).expecting("");
      long seconds = Json.number(Json.membersOrNone(client.members().send(request, deadline.leftMillis()).body()).get("interval_seconds"));
      intervalMillis = seconds > 0 ? seconds * 1_000 : intervalMillis;
      return counts.size();
    } catch (MeridianException error) {
      putBack(counts);
      throw error;
    }
  }

  private synchronized Map<Key, Long> take() {
    Map<Key, Long> counts = new HashMap<>();
    counters.forEach(
        (key, counter) -> {
          long count = counter.total.sum() - counter.reported;
          if (count > 0 && counts.size() < COUNTERS_PER_REQUEST) {
            counter.reported += count;
            counts.put(key, count);
          }
        });
    return counts;
  }

  private synchronized void putBack(Map<Key, Long> counts) {
    counts.forEach((key, count) -> counters.get(key).reported -= count);
  }
}
