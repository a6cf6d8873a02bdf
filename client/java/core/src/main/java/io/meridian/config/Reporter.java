package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Tells the cluster which documents this process uses: soon after a change, otherwise every minute. A report has revisions, a hash and
 * the path of a problem, but no values.
 */
final class Reporter implements Runnable {
  /** The header that distinguishes the processes of an instance. */
  static final String PROCESS = "Meridian-Process";

  /** How many documents a report can have. Those with problems come first. */
  private static final int DOCUMENTS_MAX = 64;

  /** Also the pause between reports if a member does not name one. */
  private static final long FAILURE_MILLIS = 30_000;

  private static final long LAST_REPORT_MILLIS = 1_000;

  private static final Comparator<DocumentReport.Entry> WORST_FIRST =
      Comparator.comparingInt(DocumentReport.Entry::severity).reversed().thenComparingLong(DocumentReport.Entry::revision);

  private final MeridianClient client;
  private final Threads threads = new Threads();

  /** The applications that members know. */
  private final Set<String> reported = new HashSet<>();

  private boolean isStarted;
  private boolean isChanged;
  private boolean isClosed;
  private volatile boolean hasSucceeded;
  private long number;
  private long intervalMillis = FAILURE_MILLIS;
  private long spreadMillis = 500;

  Reporter(MeridianClient client) {
    this.client = client;
  }

  /** Lets a report be sent soon. */
  synchronized void changed() {
    isChanged = true;
    if (!isStarted && !isClosed && !client.settings().instance().isEmpty()) {
      isStarted = true;
      threads.keepRunning("meridian-reports", this);
    }
    notifyAll();
  }

  /** Members know a process from its streams, so it needs a last report even if it ends before its first one. */
  synchronized void changed(String application) {
    if (!isClosed && !client.settings().instance().isEmpty()) {
      reported.add(application);
    }
    changed();
  }

  @Override
  public void run() {
    while (waitForChange()) {
      collect().forEach((application, documents) -> send(application, documents, Members.REQUEST_MILLIS));
    }
  }

  /** Returns false when the client is closed. */
  private synchronized boolean waitForChange() {
    Deadline.after(intervalMillis).await(this, () -> isChanged || isClosed);
    // Not all instances report at once after a change.
    Deadline.after(ThreadLocalRandom.current().nextLong(spreadMillis / 2, spreadMillis + 1)).await(this, () -> isClosed);
    isChanged = false;
    intervalMillis = FAILURE_MILLIS;
    return !isClosed && !Thread.currentThread().isInterrupted();
  }

  /** The documents of each application, also of those that have none any more. */
  private Map<String, List<Map<String, Object>>> collect() {
    Map<String, List<Map<String, Object>>> found = new TreeMap<>();
    synchronized (this) {
      reported.forEach(application -> found.put(application, new ArrayList<>()));
    }
    Set<List<Object>> seen = new HashSet<>();
    for (DocumentReport.Entry entry :
        client.feeds().followers().stream().map(Follower::report).filter(Objects::nonNull).sorted(WORST_FIRST).toList()) {
      Document document = entry.document();
      List<Map<String, Object>> documents = found.computeIfAbsent(document.application(), name -> new ArrayList<>());
      // Of several live values of a document, the worst stands for all.
      if (documents.size() < DOCUMENTS_MAX && seen.add(List.of(document.key(), document.target()))) {
        documents.add(entry.json());
      }
    }
    return found;
  }

  private void send(String application, List<Map<String, Object>> documents, long millis) {
    Map<String, Object> report = new LinkedHashMap<>();
    synchronized (this) {
      // A report after the last one would list this process again.
      if (isClosed && !documents.isEmpty()) {
        return;
      }
      number = Math.max(System.currentTimeMillis() * 1_000, number + 1);
      report.put("number", number);
      if (!documents.isEmpty()) {
        reported.add(application);
      }
    }
    report.put("documents", documents);
    report.put("requests", client.requests());
    report.put("errors", client.failures());
    report.put("takes_part", !client.settings().isCommittedOnly());
    String path =
        "/v1/applications/" + Document.encoded(application) + "/instances/" + Document.encoded(client.settings().instance());
    try {
      Request request = Request.json("PUT", path, report).with(PROCESS, client.process()).expecting("");
      request = hasSucceeded ? request.with("Meridian-Exit-Code", "0") : request;
      Map<String, String> advice = Json.membersOrNone(client.members().send(request.reserved(), millis).body());
      synchronized (this) {
        if (documents.isEmpty()) {
          reported.remove(application);
        }
        if (advice.containsKey("interval_seconds")) {
          intervalMillis = Math.max(1, Json.number(advice.get("interval_seconds"))) * 1_000;
          spreadMillis = Math.max(0, Json.number(advice.get("spread_ms")));
        }
      }
    } catch (MeridianException error) {
      Log.write(Level.DEBUG, "cannot report which documents this instance uses: " + error.getMessage());
    }
  }

  /** Tells the cluster that this process has ended. {@code isSuccess}: its exit code is known to be 0. */
  void close(boolean isSuccess) {
    List<String> applications;
    synchronized (this) {
      isClosed = true;
      hasSucceeded |= isSuccess;
      applications = List.copyOf(reported);
      notifyAll();
    }
    threads.join(LAST_REPORT_MILLIS);
    applications.forEach(application -> send(application, List.of(), LAST_REPORT_MILLIS));
  }
}
