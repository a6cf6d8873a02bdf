package io.meridian.config;

import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Asks a member for the results of flags (OFREP), and remembers them for an outage. A result is used only with the definitions that it
 * came from.
 *
 * <p>During an outage no evaluation waits: it gets the last result or an error. One request per second in the background finds its end.
 */
final class RemoteFlags {
  /**
   * Identifies a result.
   *
   * @param context a hash, so that its size is limited; empty for a result that all contexts have
   */
  private record Key(Version version, String flag, String context) {
    Key forAll() {
      return new Key(version, flag, "");
    }
  }

  /**
   * Identifies definitions. They do not describe the flags of members, so their revision changes more often than their value.
   *
   * @param generation that of the cluster, because revisions of different ones cannot be compared
   */
  private record Version(long number, long revision, long generation) {}

  /** In place of a name, asks for the answers about all flags, as a list. It is too large to be remembered. */
  static final String ALL = "";

  private static final int RESULTS_MAX = 10_000;
  private static final long REQUEST_MILLIS = 2_000;

  /** How long a caller waits if a last result can be used. */
  private static final long SHORT_REQUEST_MILLIS = 300;

  private static final long PROBE_PAUSE_MILLIS = 1_000;
  private static final long QUIET_MILLIS = 10_000;

  private final MeridianClient client;
  private final Document document;
  private final String path;
  private final String query;

  /** The least recently used comes first. Guarded by this object, like all that follows. */
  private final Map<Key, Flag> results = new LinkedHashMap<>(16, 0.75f, true);

  /** Null while members answer. */
  private MeridianException outage;

  private boolean isStreamLost;
  private boolean isProbing;
  private boolean isLogged;

  /** At a rate limit, refusals and answers alternate. They count as one outage. */
  private Deadline quietUntil = Deadline.after(0);

  RemoteFlags(MeridianClient client, Document document, String path, String query) {
    this.client = client;
    this.document = document;
    this.path = path;
    this.query = query;
  }

  /** {@code needed} are the attributes that the result depends on; null if that is unknown. */
  Flag evaluate(Live.Current<?> definitions, String name, Map<String, ?> context, Set<String> needed) {
    Map<String, Object> attributes = Contexts.attributes(context);
    Version version = new Version(definitions.number(), definitions.revision(), client.members().epoch.generation());
    Key key = new Key(version, name, hash(attributes, needed));
    Request request =
        Request.json("POST", path + Document.encoded(name) + query, Map.of("context", attributes))
            .expecting(name.equals(ALL) ? "flags" : "key").repeated(Request.Repetition.IMMEDIATE);
    Flag last;
    MeridianException why;
    synchronized (this) {
      last = results.get(key.forAll());
      last = last == null ? results.get(key) : last;
      why = outage;
    }
    if (why != null) {
      startProbe(key, request, PROBE_PAUSE_MILLIS);
    } else {
      try {
        return (last == null ? ask(key, request) : askBriefly(key, request)).forCaller();
      } catch (MeridianException error) {
        if (!isOutage(error)) {
          throw error;
        }
        why = error;
        begin(error, key, request, last != null && error.status() == 0);
      }
    }
    if (last == null) {
      throw why.again();
    }
    return new Flag(last.value(), last.variant(), "STALE", last.metadata()).forCaller();
  }

  private static String hash(Map<String, Object> attributes, Set<String> needed) {
    Map<String, Object> read = new TreeMap<>(attributes);
    if (needed != null) {
      // The name of an attribute can be a whole path.
      read.keySet().removeIf(name -> !needed.contains(name.split("\\.", 2)[0]));
    }
    return HexFormat.of().formatHex(Content.sha256(Json.write(read).getBytes(StandardCharsets.UTF_8)), 0, 16);
  }

  private static boolean isOutage(MeridianException error) {
    int status = error.status();
    // Status 500 can be the result of one flag.
    boolean isCredential = status == 401 || error.code().equals("AGENT_CREDENTIAL");
    return !error.isOwn() && (status == 0 || isCredential || status == 408 || status == 429 || status > 500);
  }

  /**
   * The request continues after the caller has left. Ending it would close the connection to a
   * distant member, and count as a failure of that member.
   */
  private Flag askBriefly(Key key, Request request) {
    FutureTask<Flag> asked = new FutureTask<>(() -> ask(key, request));
    client.flags().evaluate(asked);
    try {
      return asked.get(SHORT_REQUEST_MILLIS, TimeUnit.MILLISECONDS);
    } catch (ExecutionException failed) {
      throw failed.getCause() instanceof MeridianException known ? known : new IllegalStateException(failed.getCause());
    } catch (InterruptedException | TimeoutException late) {
      if (late instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      // Only drops a request that is still waiting for a thread.
      asked.cancel(false);
      throw new MeridianException(MeridianException.UNAVAILABLE, "no member answered within " + SHORT_REQUEST_MILLIS + " ms", late);
    }
  }

  private Flag ask(Key key, Request request) {
    try {
      Map<String, String> fields = client.members().send(request, REQUEST_MILLIS).fields();
      if (key.flag().equals(ALL)) {
        return new Flag(Json.tree(fields.getOrDefault("flags", "[]")), "", "UNKNOWN", Map.of());
      }

      Flag flag = Flag.of(fields);
      remember(key, flag);
      return flag;
    } catch (IllegalArgumentException invalid) {
      throw new MeridianException("PARSE_ERROR", "the answer for the flag " + key.flag() + " cannot be read", "", 200, invalid);
    } catch (MeridianException error) {
      if (error.code().equals("FLAG_NOT_FOUND")) {
        forget(key);
      }
      throw error;
    }
  }

  private synchronized void forget(Key key) {
    results.remove(key);
    results.remove(key.forAll());
  }

  private synchronized void remember(Key key, Flag flag) {
    forget(key);
    isLogged &= outage != null || quietUntil.leftMillis() > 0;
    boolean isForAll = flag.reason().equals("STATIC") || flag.reason().equals("DISABLED");
    results.put(isForAll ? key.forAll() : key, flag);
    if (results.size() > RESULTS_MAX) {
      results.remove(results.keySet().iterator().next());
    }
  }

  /** Begins an outage. If the member may only be slow, the probe decides at once. */
  private synchronized void begin(MeridianException error, Key key, Request request, boolean mayBeSlow) {
    if (!mayBeSlow) {
      log(error);
    }
    // During a pause that members have asked for, requests fail at once anyway.
    if (client.members().rotation.requestedPauseMillis() == 0) {
      outage = error;
      startProbe(key, request, mayBeSlow ? 0 : PROBE_PAUSE_MILLIS);
    }
  }

  private synchronized void startProbe(Key key, Request request, long delayMillis) {
    if (!isProbing) {
      isProbing = true;
      client.flags().after(delayMillis, () -> probe(key, request));
    }
  }

  private void probe(Key key, Request request) {
    MeridianException failure = null;
    try {
      if (hasOutage()) {
        ask(key, request);
      }
    } catch (MeridianException error) {
      failure = isOutage(error) ? error : null;
    }
    synchronized (this) {
      isProbing = false;
      if (failure == null) {
        outage = null;
        isLogged = false;
      } else if (outage != null) {
        outage = failure;
        log(failure);
        startProbe(key, request, PROBE_PAUSE_MILLIS);
      }
    }
  }

  private synchronized boolean hasOutage() {
    return outage != null;
  }

  private void log(MeridianException error) {
    // The loss of the stream has its own line.
    if (!isLogged && !isStreamLost) {
      Log.write(Level.WARNING, document + ": flags that a member evaluates have their last result or their default: " + error.getMessage());
    }
    isLogged = true;
    quietUntil = Deadline.after(QUIET_MILLIS);
  }

  /** Begins an outage when the stream is lost, and ends it when the stream is back, which is null. */
  synchronized void setStreamProblem(MeridianException problem) {
    if (isStreamLost != (problem != null)) {
      isStreamLost = problem != null;
      isLogged &= isStreamLost;
      outage = problem;
    }
  }
}
