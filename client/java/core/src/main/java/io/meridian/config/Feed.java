package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Predicate;

/**
 * Follows all documents of an instance on one stream, so that their values are of one revision. The definitions of flags are one of
 * these documents. The feed of the first instance also has the secrets.
 *
 * <pre>
 *   member --events--> round of documents --revision--> replace all values --> callbacks
 * </pre>
 *
 * <p>Older members send one document for each stream. Then each feed has one document.
 */
final class Feed extends StreamLoop {
  /** Three heartbeats of older members. */
  private static final long SILENCE_MILLIS = 45_000;

  /** A document with its live values. */
  private static final class Entry {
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

  final Differences differences = new Differences();
  private final MeridianClient client;
  private final Feeds feeds;
  private final Target target;
  private final boolean isSingle;
  private final Pulse pulse = new Pulse();

  /** Guarded by this object. */
  private final Map<String, Entry> entries = new LinkedHashMap<>();

  private boolean isRestartRequested;

  /** Used by the thread only. The generation is that of the cluster that answered last. */
  private long generation;

  private boolean isKnown;
  private long readRevision;

  /** How often the cluster went back to an older state. */
  private final AtomicLong restores = new AtomicLong();

  Feed(MeridianClient client, Feeds feeds, Target target, boolean isSingle) {
    super(client.members());
    this.client = client;
    this.feeds = feeds;
    this.isSingle = isSingle;
    this.target = target;
    generation = members.epoch.generation();
    isKnown = members.epoch.cluster() != 0;
  }

  synchronized int size() {
    return entries.size();
  }

  private synchronized long secrets() {
    return entries.values().stream().filter(entry -> entry.document.kind() == Document.Kind.SECRET).count();
  }

  /** Prepares for live values of another feed. They ignore contents from before the last restore that they know. */
  void inherit(Feed other) {
    restores.accumulateAndGet(other.restores.get(), Math::max);
  }

  /** Adds a live value to the next stream. Returns false if a restart was requested already. */
  synchronized boolean add(Follower<?> follower) {
    Entry entry = entries.computeIfAbsent(follower.document().key(), name -> new Entry(follower.document()));
    entry.followers.add(follower);
    // The stream may have sent a newer document after this value was read.
    entry.id = "";
    return requestRestart();
  }

  /** Returns whether the document is not followed any more. */
  synchronized boolean remove(Follower<?> follower) {
    Entry entry = entries.get(follower.document().key());
    if (entry == null || !entry.followers.remove(follower) || !entry.followers.isEmpty()) {
      return false;
    }
    entries.remove(follower.document().key());
    return true;
  }

  /** Returns false if a restart was requested already. */
  synchronized boolean requestRestart() {
    boolean isFirst = !isRestartRequested;
    isRestartRequested = true;
    return isFirst;
  }

  /** How long to collect further documents before the stream starts again. The cost of a stream rises with their number. */
  long restartMillis() {
    return Math.min(100 + size(), 1_000);
  }

  /** Ends the current stream or pause, unless it has started since the request. */
  synchronized void restartIfRequested() {
    if (isRestartRequested) {
      restart();
    }
  }

  /** Whether documents were added after the stream began. A round without them would show two revisions at once. */
  private synchronized boolean isIncomplete() {
    return isRestartRequested;
  }

  @Override
  boolean isOver() {
    return feeds.isUnused(this);
  }

  @Override
  void follow() throws IOException {
    Request request;
    boolean isResumed;
    synchronized (this) {
      isRestartRequested = false;
      if (entries.isEmpty()) {
        return;
      }
      request = request();
      isResumed = request.headers().containsKey("Last-Event-ID");
    }
    try {
      read(request, SILENCE_MILLIS, stream -> readEvents(stream, isResumed));
    } catch (MeridianException error) {
      throw handle(error);
    }
  }

  private void readEvents(Members.Stream stream, boolean isResumed) throws IOException {
    Heartbeats body = stream.bodyFor(pulse);
    if (isResumed) {
      body.count();
      // A stream with one document has no event if that has not changed.
      connected(Source.MEMBER);
    }
    Round round = new Round(this, stream, body);
    Events events = new Events(body);
    while (true) {
      Events.Event event = events.next();
      if (!event.name().isEmpty()) {
        round.add(event);
      } else if (stream.isReplaced()) {
        throw new Restart();
      }
      works();
      if (stream.isOutranked()) {
        throw new Restart();
      }
    }
  }

  /** Returns the exception that ends a stream after an error of the member. */
  private RuntimeException handle(MeridianException error) {
    boolean lacksPath = error.status() == 404 || error.status() == 405;
    boolean hasOnlySecrets = secrets() == size();
    // Earlier agents and members have no code for these refusals.
    boolean refusesSecrets = error.problem().contains(Document.SECRETS) || error.problem().contains("separate streams");
    if (error.isLasting() && isIncomplete()) {
      // The error need not apply to the documents that were added meanwhile.
      return new Restart();
    } else if (refusesSecrets && secrets() > 0 && !hasOnlySecrets) {
      feeds.separateSecrets(this);
      return new Restart();
    } else if (error.code().equals("NOT_SERVED")) {
      return isolate(error, follower -> error.problem().endsWith(" " + follower.document()));
    } else if (hasOnlySecrets && error.status() == 400 && error.problem().contains(Document.SECRETS)) {
      // Older members and agents take this name for an invalid application, with different codes.
      String problem = "following secrets needs members and agents of version 0.2";
      return new MeridianException(MeridianException.UPGRADE_NEEDED, problem, "upgrade them, or use secretGet", error.status(), error);
    } else if (error.status() == 400) {
      return isolate(error, follower -> !follower.hasReceived());
    } else if (hasOnlySecrets || isSingle || !lacksPath) {
      return error;
    }
    Log.write(Level.DEBUG, "the members are older and send one document for each stream");
    feeds.split(this);
    return new Restart();
  }

  /** One invalid name, or one that an older agent does not serve, fails the whole stream. The others continue without the suspects. */
  private RuntimeException isolate(MeridianException error, Predicate<Follower<?>> isSuspect) {
    List<Follower<?>> suspects = followers(false).stream().filter(isSuspect).toList();
    if (size() <= 1 || suspects.isEmpty()) {
      return error;
    }
    feeds.isolate(this, suspects);
    return new Restart();
  }

  /** Keeps the next stream from naming a replaced base, if this one ends within the round. */
  synchronized void forgetId(String document) {
    Entry entry = entries.get(document);
    if (entry != null) {
      entry.id = "";
    }
  }

  /** Asks for all documents that have changed since the last stream. */
  private Request request() {
    Request request = (isSingle ? requestOne() : requestAll()).with("Accept", Events.MEDIA_TYPE).allowingStale(true);
    if (entries.values().stream().anyMatch(entry -> entry.document.kind() == Document.Kind.FLAGS)) {
      request = request.with("Meridian-Flags", "flagd");
    }
    if (!isSingle) {
      request = differences.resume(request, name -> entries.containsKey(name) && !entries.get(name).id.isEmpty());
    }
    Settings settings = client.settings();
    if (secrets() == size() || settings.instance().isEmpty()) {
      return request;
    }
    request = request.with("Meridian-Instance", settings.instance());
    return settings.isCommittedOnly() ? request : request.with(Reporter.PROCESS, client.process());
  }

  private Request requestOne() {
    Entry only = entries.values().iterator().next();
    Request request = Request.get(only.document.path());
    return only.id.isEmpty() ? request : request.with("Last-Event-ID", only.id);
  }

  private Request requestAll() {
    List<Map<String, String>> wanted = new ArrayList<>();
    for (Entry entry : entries.values()) {
      Map<String, String> fields = new LinkedHashMap<>();
      fields.put("application", entry.document.application());
      fields.put("document", entry.document.name());
      if (!entry.id.isEmpty()) {
        fields.put("known", entry.id);
      }
      wanted.add(fields);
    }
    return Request.json("POST", "/v1/config/watch", Map.of("target", target.json(), "documents", wanted));
  }

  /** The live values of all documents, or only of those that exist. */
  synchronized List<Follower<?>> followers(boolean areExisting) {
    List<Follower<?>> found = new ArrayList<>();
    for (Entry entry : entries.values()) {
      if (entry.problem == null || !areExisting) {
        found.addAll(entry.followers);
      }
    }
    return found;
  }

  void connected(Source source) {
    followers(true).forEach(follower -> follower.connected(source, pulse));
  }

  @Override
  void lost(MeridianException why) {
    followers(false).forEach(follower -> follower.lost(why));
  }

  boolean isSingle() {
    return isSingle;
  }

  synchronized String onlyDocument() {
    return entries.isEmpty() ? "" : entries.keySet().iterator().next();
  }

  /** Replaces all values of one revision, and then lets the callbacks run. */
  void complete(Round round, List<Change> changes, long foundRevision) {
    if (isIncomplete()) {
      // While the program opens one document after another, members would otherwise resolve all of them without a pause.
      pause(round.isFirst() ? restartMillis() : 0);
      throw new Restart();
    }
    if (round.source().isCutOff()) {
      rejectOlderCopy(foundRevision);
    }
    boolean isOlder = foundRevision < readRevision;
    boolean isRestored = isKnown && round.stream.generation != generation;
    generation = round.stream.generation;
    isKnown = true;
    if (isOlder && !round.isFirst()) {
      throw new MeridianException(MeridianException.UNAVAILABLE, "the member is behind an earlier answer");
    }
    if (isOlder || isRestored) {
      restores.incrementAndGet();
      if (feeds.isNews(generation)) {
        Log.write(Level.WARNING, "the cluster was restored or recovered; live values follow it");
      }
    }
    readRevision = foundRevision;
    List<Follower<?>> changed = new ArrayList<>();
    for (Change change : changes) {
      apply(change, changed);
    }
    if (round.isFirst() && !isSingle) {
      clearProblems(changes);
    }
    client.show(changed);
    if (round.isFirst()) {
      round.body.count();
    }
    connected(round.source());
    changed.forEach(Follower::notifyCallbacks);
    client.states().keep();
  }

  /** A member that is cut off can lack what another one has sent. That is no restore. */
  private void rejectOlderCopy(long foundRevision) {
    List<Follower<?>> followers = followers(false);
    followers.forEach(follower -> follower.useNewerCache(foundRevision));
    if (foundRevision < readRevision || followers.stream().anyMatch(follower -> follower.isAheadOf(foundRevision))) {
      throw Source.olderCopy();
    }
  }

  private void apply(Change received, List<Follower<?>> changed) {
    List<Follower<?>> followers;
    Change change;
    synchronized (this) {
      Entry entry = entries.get(received.document());
      if (entry == null) {
        return;
      }
      change = received.forDocument(entry.document);
      followers = List.copyOf(entry.followers);
      if (!change.isPrepared()) {
        entry.id = change.id();
        entry.problem = change.problem();
      }
    }
    for (Follower<?> follower : followers) {
      if (change.problem() != null && change.problem().status() == 404) {
        follower.missing(change.problem(), readRevision, restores.get(), pulse);
      } else if (change.problem() != null) {
        follower.lost(change.problem());
      } else if (change.isPrepared()) {
        follower.prepare(change.content());
      } else if (follower.accept(change.content(), restores.get())) {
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
