package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Follows all documents of an instance on one stream, so that their values are of one revision.
 *
 * <pre>
 *   member --events--> round of documents --revision--> replace all values --> callbacks
 * </pre>
 *
 * <p>Older members send one document for each stream. Then each feed has one document.
 */
final class Feed implements Runnable {
  /** A stream is dead if three heartbeats are missing. */
  private static final long SILENCE_MILLIS = 45_000;

  private static final long SHORT_PAUSE_AFTER_PERMANENT_ERROR = 2_500;
  private static final long LONG_PAUSE_AFTER_PERMANENT_ERROR = 7_500;

  /** A document with its live values. */
  static final class Entry {
    final Document document;
    final List<Follower<?>> followers = new ArrayList<>();

    /** That of the last event; empty to receive the document again. */
    String id = "";

    /** Why there is no document; otherwise null. */
    MeridianException problem;

    Entry(Document document) {
      this.document = document;
    }
  }

  /** The stream has to start again at once. */
  private static final class Restart extends RuntimeException {
    private static final long serialVersionUID = 1;

    Restart() {
      super(null, null, false, false);
    }
  }

  private final MeridianClient client;
  private final Feeds feeds;
  private final Target target;
  private final boolean isSingle;

  /** Guarded by this object, like the stream. */
  private final Map<String, Entry> entries = new LinkedHashMap<>();

  private Members.Stream stream;
  private boolean isRestartRequested;
  private boolean isRestarting;

  /** Used by the thread only. The generation is that of the cluster that answered last. */
  private long generation;

  private boolean isKnown;
  private long readRevision;
  private long restores;

  Feed(MeridianClient client, Feeds feeds, Target target, boolean isSingle) {
    this.client = client;
    this.feeds = feeds;
    this.target = target;
    this.isSingle = isSingle;
    generation = client.members().epoch.generation();
    isKnown = client.members().epoch.cluster() != 0;
  }

  synchronized int size() {
    return entries.size();
  }

  synchronized void add(Follower<?> follower) {
    Entry entry = entries.computeIfAbsent(follower.document().toString(), name -> new Entry(follower.document()));
    entry.followers.add(follower);
    // The stream may have sent a newer document after this value was read.
    entry.id = "";
  }

  /** Returns whether the document is not followed any more. */
  synchronized boolean remove(Follower<?> follower) {
    Entry entry = entries.get(follower.document().toString());
    if (entry == null || !entry.followers.remove(follower) || !entry.followers.isEmpty()) {
      return false;
    }
    entries.remove(follower.document().toString());
    return true;
  }

  /** The live values of each document. */
  synchronized List<List<Follower<?>>> byDocument() {
    List<List<Follower<?>>> found = new ArrayList<>();
    entries.values().forEach(entry -> found.add(List.copyOf(entry.followers)));
    return found;
  }

  /** Returns false if a restart was requested already. */
  synchronized boolean requestRestart() {
    boolean isFirst = !isRestartRequested;
    isRestartRequested = true;
    return isFirst;
  }

  /** Ends the current stream or pause, unless it has started since the request. */
  synchronized void restartIfRequested() {
    if (isRestartRequested) {
      restart();
    }
  }

  /** Ends the current stream or pause. */
  synchronized void restart() {
    isRestarting = true;
    if (stream != null) {
      stream.abort();
    }
    notifyAll();
  }

  private synchronized List<Entry> begin() {
    isRestarting = false;
    isRestartRequested = false;
    return List.copyOf(entries.values());
  }

  @Override
  public void run() {
    boolean hasNewToken = false;
    // Streams that have failed since a member has sent something, and that have ended since one has lasted.
    int failures = 0;
    int ended = 0;
    while (!feeds.isUnused(this)) {
      Round round = new Round(this);
      long pause = 0;
      try {
        stream(begin(), round);
      } catch (Restart now) {
        failures = 0;
      } catch (IOException | RuntimeException error) {
        MeridianException problem = problem(error);
        if (round.hasWorked) {
          failures = 0;
          hasNewToken = false;
        }
        if (round.hasLasted()) {
          ended = 0;
        }
        if (isRestarting()) {
          continue;
        } else if (problem.status() == 401 && !hasNewToken) {
          hasNewToken = true;
          client.members().credentials.expire();
        } else if (problem.isLasting()) {
          lost(problem);
          pause = ThreadLocalRandom.current().nextLong(SHORT_PAUSE_AFTER_PERMANENT_ERROR, LONG_PAUSE_AFTER_PERMANENT_ERROR);
        } else {
          pause = Members.pauseMillis(ended++) + problem.requestedPauseMillis();
          // The end of one stream is no news: another member may continue it.
          if (++failures > 1) {
            lost(client.members().unavailable(problem));
          }
        }
      }
      pause(pause);
    }
  }

  private static MeridianException problem(Exception error) {
    return error instanceof MeridianException known
        ? known
        : new MeridianException(MeridianException.UNAVAILABLE, "the stream has ended: " + error, error);
  }

  /** Whether documents were added after the stream began. A round without them would show two revisions at once. */
  private synchronized boolean isIncomplete() {
    return isRestartRequested;
  }

  private synchronized boolean isRestarting() {
    return isRestarting;
  }

  /** Waits, unless a restart ends the pause. */
  synchronized void pause(long millis) {
    long deadline = System.nanoTime() + millis * 1_000_000;
    for (long left = millis; left > 0 && !isRestarting; left = (deadline - System.nanoTime()) / 1_000_000) {
      try {
        wait(left);
      } catch (InterruptedException unexpected) {
        return;
      }
    }
  }

  /** Follows the documents at one member. Ends with an exception. */
  private void stream(List<Entry> documents, Round round) throws IOException {
    Members members = client.members();
    try (Members.Stream opened = open(documents)) {
      synchronized (this) {
        stream = opened;
        if (isRestarting) {
          throw new Restart();
        }
      }
      round.stream = opened;
      if (isSingle && !documents.get(0).id.isEmpty()) {
        // There is no event if the document has not changed.
        connected();
      }
      Events events = new Events(opened.body);
      while (true) {
        opened.limit(SILENCE_MILLIS);
        Events.Event event;
        try {
          event = events.next();
        } catch (IOException ended) {
          if (!isRestarting()) {
            opened.leave();
          }
          throw ended;
        }
        if (!event.name().isEmpty()) {
          round.add(event);
        } else if (opened.isReplaced()) {
          throw new Restart();
        }
        round.works();
      }
    } finally {
      synchronized (this) {
        stream = null;
      }
    }
  }

  private Members.Stream open(List<Entry> documents) {
    try {
      return client.members().open(request(documents), Members.ATTEMPT_MILLIS);
    } catch (MeridianException error) {
      if (isSingle || error.status() != 404 && error.status() != 405) {
        throw error;
      }
      client.log(Level.DEBUG, "the members are older and send one document for each stream");
      List<Follower<?>> all = followers(false);
      synchronized (this) {
        entries.clear();
      }
      feeds.split(all);
      throw new Restart();
    }
  }

  /** Asks for all documents that have changed since the last stream. */
  private Members.Request request(List<Entry> documents) {
    Map<String, String> headers = new HashMap<>();
    headers.put("Accept", "text/event-stream");
    headers.put("Grpc-Metadata-Hasleader", "true");
    Settings settings = client.settings();
    if (!settings.instance().isEmpty()) {
      headers.put("Meridian-Instance", settings.instance());
      if (!settings.isCommittedOnly()) {
        headers.put("Meridian-Process", Long.toString(client.process()));
      }
    }
    if (isSingle) {
      Entry only = documents.get(0);
      if (!only.id.isEmpty()) {
        headers.put("Last-Event-ID", only.id);
      }
      return new Members.Request("GET", only.document.path(), headers, new byte[0]);
    }
    List<Map<String, String>> wanted = new ArrayList<>();
    for (Entry entry : documents) {
      Map<String, String> fields = new LinkedHashMap<>();
      fields.put("application", entry.document.application());
      fields.put("document", entry.document.name());
      if (!entry.id.isEmpty()) {
        fields.put("known", entry.id);
      }
      wanted.add(fields);
    }
    Members.Request request =
        Members.Request.json("POST", "/v1/config/watch", Map.of("target", target.json(), "documents", wanted));
    headers.putAll(request.headers());
    return new Members.Request(request.method(), request.path(), headers, request.body());
  }

  /** The live values of all documents, or only of those that exist. */
  private synchronized List<Follower<?>> followers(boolean areExisting) {
    List<Follower<?>> found = new ArrayList<>();
    for (Entry entry : entries.values()) {
      if (entry.problem == null || !areExisting) {
        found.addAll(entry.followers);
      }
    }
    return found;
  }

  private void connected() {
    followers(true).forEach(Follower::connected);
  }

  private void lost(MeridianException why) {
    followers(false).forEach(follower -> follower.lost(why));
  }

  /** Shows whether the agent follows the documents itself. */
  void showSource(boolean isAway) {
    if (isAway) {
      lost(new MeridianException(MeridianException.UNAVAILABLE, "no member answers the agent"));
    } else {
      connected();
    }
  }

  boolean isSingle() {
    return isSingle;
  }

  synchronized String onlyDocument() {
    return entries.isEmpty() ? "" : entries.keySet().iterator().next();
  }

  /** Replaces all values of one revision, and then lets the callbacks run. */
  void complete(Round round, List<Change> changes, boolean isFirst, long foundRevision) {
    if (isIncomplete()) {
      throw new Restart();
    }
    boolean isOlder = foundRevision < readRevision;
    boolean isRestored = isKnown && round.stream.generation != generation;
    generation = round.stream.generation;
    isKnown = true;
    if (isOlder && !isFirst) {
      round.stream.leave();
      throw new MeridianException(MeridianException.UNAVAILABLE, "the member is behind an earlier answer");
    }
    if (isOlder || isRestored) {
      restores++;
      if (feeds.isNews(generation)) {
        client.log(
            Level.WARNING, "the cluster went back to an older state, as after a backup was restored; live values follow it");
      }
    }
    readRevision = foundRevision;
    List<Follower<?>> changed = new ArrayList<>();
    for (Change change : changes) {
      apply(change, changed);
    }
    if (isFirst && !isSingle) {
      clearProblems(changes);
    }
    if (!round.isAway) {
      connected();
    }
    client.show(changed);
  }

  private void apply(Change change, List<Follower<?>> changed) {
    List<Follower<?>> followers;
    synchronized (this) {
      Entry entry = entries.get(change.document());
      if (entry == null) {
        return;
      }
      followers = List.copyOf(entry.followers);
      if (!change.isPrepared()) {
        entry.id = change.id();
        entry.problem = change.problem();
      }
    }
    for (Follower<?> follower : followers) {
      if (change.problem() != null && change.problem().status() == 404) {
        follower.missing(change.problem(), readRevision, restores);
      } else if (change.problem() != null) {
        follower.lost(change.problem());
      } else if (change.isPrepared()) {
        follower.prepare(change.content());
      } else if (follower.accept(change.content(), restores)) {
        changed.add(follower);
      }
    }
  }

  /** In the first round of a stream, members name all documents that are missing. */
  private synchronized void clearProblems(List<Change> changes) {
    Map<String, Entry> others = new HashMap<>(entries);
    changes.forEach(change -> others.remove(change.document()));
    others.values().forEach(entry -> entry.problem = null);
  }
}
