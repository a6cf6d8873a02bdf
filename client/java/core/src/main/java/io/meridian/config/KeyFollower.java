package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/**
 * Keeps the content of a live map current: it lists the keys at one revision, and watches from the next.
 *
 * <pre>
 *   the stream fails                      watch again, behind the revision of the content
 *   that revision was compacted           list again
 *   another epoch or cluster answers      list again: it was restored
 *   the member has a lower revision       if a linearizable read has one, too, the store was restored; else the member is behind
 * </pre>
 */
final class KeyFollower extends StreamLoop implements KeyTasks.Task {
  /** Older members have no heartbeats in watches, so they are asked for progress every second. That can be late. */
  private static final long SILENCE_MILLIS = 5_000;

  final KeyRange range;
  final KeyContent content;
  private final KeyTasks tasks;
  private final int keysMax;
  private final Pulse pulse = new Pulse();

  /** Null without a cache. */
  private final KeyCache cache;

  private volatile Status status = Status.local(0).withState(State.CONNECTED);
  private volatile boolean isStopped;

  /** Used by one thread at a time, like all that follows. */
  private KeyPage.Origin origin;

  /** Why the keys have to be listed; null if the watch can continue. */
  private String resetReason = "start";

  /** Whether a watch has begun since the keys were listed. */
  private boolean isWatched;

  private boolean hasHeartbeats = true;

  /** Whether the last line was the first of a stream, and events that the map has missed may follow it. */
  private boolean isBehind;

  private KeyFollower(MeridianClient client, KeyRange range, int keysMax, Path folder) {
    super(client.members());
    this.range = range;
    this.keysMax = keysMax;
    tasks = client.keyTasks();
    content = new KeyContent(range.name(), client.callbacks());
    cache = folder == null ? null : new KeyCache(client, range, folder, content::snapshot);
  }

  /** The folder of the cache and the callback may be null. */
  static LiveKeys open(MeridianClient client, KeyRange range, int keysMax, Path folder, Consumer<KeyBatch> callback) {
    KeyFollower follower = new KeyFollower(client, range, keysMax, folder);
    if (callback != null) {
      follower.content.subscribe(callback);
    }
    follower.start();
    follower.tasks.start("meridian-watch", follower);
    return new LiveKeys(follower);
  }

  Status status() {
    // Read first, so that it cannot belong to a later revision.
    Status found = pulse.isAlive() ? status : pulse.withoutHeartbeat(status);
    return found.withRevision(content.snapshot().revision()).withCacheTrouble(cache == null ? null : cache.problem());
  }

  /** Gets the first keys: those of a member, or else those of the cache. */
  private void start() {
    try {
      list(cache == null ? Members.REQUEST_MILLIS : Math.max(1, Opening.START_MILLIS - members.rotation.silentMillis()));
    } catch (MeridianException error) {
      if (cache == null || error.isLasting() || error.isOwn()) {
        throw error;
      }
      content.reset(cache.load(), resetReason);
      resetReason = "cache";
      lost(error);
    }
  }

  private void store() {
    if (cache != null) {
      cache.update();
    }
  }

  /** The time limit is that of the first page. */
  private void list(long millis) {
    // A member that is cut off may have older keys than the map.
    boolean allowsStale = content.snapshot().revision() == 0;
    KeyPage page = KeyPage.read(members, range, Map.of("limit", KeyValues.PAGE_SIZE), millis, allowsStale);
    if (page.source().isCutOff() && cache != null && page.revision() < cache.load().revision()) {
      throw Source.olderCopy();
    }
    MeridianException outdated = page.source().trouble();
    if (outdated != null && origin != null) {
      // What the agent remembers can be older than the content.
      throw outdated;
    } else if (outdated != null) {
      lost(outdated);
    }
    checkSize(page.count());
    KeyTree tree = null;
    while (true) {
      for (KeyEntry entry : page.entries()) {
        tree = KeyTree.put(tree, entry);
      }
      if (!page.hasMore()) {
        break;
      }
      page = page.next(members, range, KeyValues.PAGE_SIZE);
    }
    if (origin != null) {
      resetReason = origin.equals(page.origin()) ? resetReason : "restore";
      String cause = resetReason.equals("limit") ? "there were too many" : "of a " + resetReason;
      Log.write(Level.WARNING, range.name() + ": read again, because " + cause + "; callbacks get the differences as a reset");
    }
    origin = page.origin();
    content.reset(new KeySnapshot(tree, page.revision()), resetReason);
    pulse.beat(Pulse.READ_MILLIS);
    store();
    resetReason = null;
    isWatched = false;
  }

  private void checkSize(long count) {
    if (count > keysMax) {
      resetReason = "limit";
      String problem = range.name() + " has " + count + " keys, but a live map is limited to " + keysMax;
      throw new MeridianException(MeridianException.TOO_MANY_KEYS, problem, "watch a longer prefix, or raise kv().keysMax", 0, null);
    }
  }

  private RuntimeException listAgain(String reason) {
    resetReason = reason;
    // A failure has a pause, which prevents an endless loop of listings.
    return isWatched ? new Restart() : new MeridianException("WATCH_CANCELLED", "the watch cannot begin at the listed revision: " + reason);
  }

  @Override
  boolean isOver() {
    return isStopped;
  }

  @Override
  void follow() throws IOException {
    if (resetReason != null) {
      list(Members.REQUEST_MILLIS);
    }
    Map<String, Object> watch =
        range.json(Map.of("start_revision", Long.toString(content.snapshot().revision() + 1), "progress_notify", true));
    Request request = Request.json("POST", "/v3/watch", Map.of("create_request", watch));
    read(request.with("Meridian-Progress-Interval-Ms", hasHeartbeats ? "30000" : "1000"), SILENCE_MILLIS, this::readLines);
  }

  private void readLines(Members.Stream stream) throws IOException {
    boolean hasExpected = hasHeartbeats;
    hasHeartbeats = stream.heartbeatMillis() > 0;
    if (hasExpected && !hasHeartbeats) {
      throw new Restart();
    }
    Heartbeats body = stream.bodyFor(pulse);
    Events lines = new Events(body);
    while (true) {
      String line = lines.line();
      boolean hasEvents = !line.isBlank() && process(Json.members(line), stream);
      if (!isBehind) {
        body.count();
      }
      isBehind = false;
      if (!hasEvents && stream.isReplaced() || stream.isOutranked()) {
        throw new Restart();
      }
    }
  }

  /** Returns whether the line has events. */
  private boolean process(Map<String, String> line, Members.Stream stream) {
    if (line.containsKey("error")) {
      throw members.credentials.explain(Answers.error(0, Map.of(), line));
    }
    Map<String, String> result = Json.members(line.get("result"));
    Map<String, String> header = Json.membersOrNone(result.get("header"));
    long revision = Json.number(header.get("revision"));
    if ("true".equals(result.get("canceled")) || Json.number(result.get("compact_revision")) != 0) {
      throw cancellation(result);
    }
    if ("true".equals(result.get("created"))) {
      checkHistory(KeyPage.Origin.of(stream.generation, header), revision);
      isWatched = true;
      isBehind = revision > content.snapshot().revision();
      connected();
      works();
      return false;
    }
    List<String> events = Json.items(result.get("events"));
    if (!events.isEmpty()) {
      apply(events);
    } else if (revision > content.snapshot().revision()) {
      // Progress keeps the revision ahead of compactions while nothing changes.
      content.apply(content.snapshot().after(List.of(), revision), List.of());
    }
    return !events.isEmpty();
  }

  private void checkHistory(KeyPage.Origin found, long revision) {
    long known = content.snapshot().revision();
    if (!found.equals(origin) || revision < known && KeyPage.read(members, range, Map.of("count_only", true)).revision() < known) {
      throw listAgain("restore");
    }
  }

  private RuntimeException cancellation(Map<String, String> result) {
    String reason = Json.text(result.get("cancel_reason"));
    if (Json.number(result.get("compact_revision")) != 0 || reason.contains("compacted")) {
      return listAgain("compaction");
    }
    return refusal(members, reason);
  }

  /** Converts the reason for which a member has ended a watch. etcd's API has only a text for it. */
  static MeridianException refusal(Members members, String reason) {
    String problem = "the member has ended the watch: " + reason;
    if (reason.contains("PermissionDenied") || reason.contains("permission denied")) {
      return new MeridianException("PERMISSION_DENIED", problem, "", 403, null);
    } else if (reason.contains("Unauthenticated") || reason.contains("invalid auth token")) {
      return members.credentials.explain(new MeridianException("INVALID_TOKEN", problem, "", 401, null));
    }
    return new MeridianException("WATCH_CANCELLED", problem);
  }

  private void apply(List<String> received) {
    KeySnapshot before = content.snapshot();
    List<KeyEvent> events = new ArrayList<>();
    for (String json : received) {
      Map<String, String> fields = Json.members(json);
      KeyEntry entry = KeyEntry.of(fields.get("kv"));
      if (entry.revision() > before.revision()) {
        events.add(new KeyEvent(Json.text(fields.get("type")).equals("DELETE") ? KeyEvent.Type.DELETE : KeyEvent.Type.PUT, entry));
      }
    }
    if (!events.isEmpty()) {
      KeySnapshot after = before.after(events, events.get(events.size() - 1).revision());
      checkSize(after.size());
      content.apply(after, Collections.unmodifiableList(events));
      store();
    }
  }

  private void connected() {
    if (status.trouble().isPresent()) {
      Log.write(Level.INFO, range.name() + ": followed again");
    }
    status = status.withState(State.CONNECTED).withTrouble(null);
  }

  @Override
  void lost(MeridianException why) {
    boolean isNew = status.trouble().filter(known -> !why.isLasting() || known.code().equals(why.code())).isEmpty();
    status = status.withState(State.STALE).withTrouble(why);
    if (isNew && !isStopped) {
      Log.write(Level.WARNING, range.name() + ": cannot be followed; the last content stays: " + why.getMessage());
    }
  }

  void stop() {
    isStopped = true;
    restart();
    content.close();
    if (cache != null) {
      cache.flush();
    }
    tasks.remove(this);
  }

  @Override
  public void close(Deadline deadline) {
    stop();
  }
}
