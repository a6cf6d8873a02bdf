package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Keeps the content of a live map current: it lists the keys at one revision, and watches from the next. If the stream cannot resume, it
 * lists them again.
 */
final class KeyFollower extends KeyStream {
  private static final long PROGRESS_MILLIS = 30_000;

  final KeyContent content;
  private final KeyTasks tasks;
  private final int keysMax;

  /** Null without a cache. */
  private final KeyCache cache;

  private volatile Status status = Status.local(0).withState(State.CONNECTED);
  private volatile boolean isStopped;

  /** Why the keys have to be listed; null if the watch can continue. Used by one thread at a time, like the next one. */
  private String resetReason = ResetReason.INITIAL;

  /** Whether a watch has begun since the keys were listed. */
  private boolean isWatched;

  private KeyFollower(MeridianClient client, KeyRange range, int keysMax, Path folder) {
    super(client.members(), range, PROGRESS_MILLIS, false);
    this.keysMax = keysMax;
    tasks = client.keyTasks();
    content = new KeyContent(range.name(), client.callbacks());
    cache = folder == null ? null : new KeyCache(client, range, folder, content::snapshot);
  }

  /** The folder of the cache and the callback may be null. */
  static LiveKeys open(
      MeridianClient client, KeyRange range, int keysMax, Path folder, boolean mayStartEmpty, Consumer<KeyBatch> callback) {
    KeyFollower follower = new KeyFollower(client, range, keysMax, folder);
    if (callback != null) {
      follower.content.subscribe(callback);
    }
    follower.start(mayStartEmpty);
    follower.tasks.start("meridian-watch", follower);
    return new LiveKeys(follower);
  }

  Status status() {
    // Read first, so that it cannot belong to a later revision.
    Status found = pulse.isAlive() ? status : pulse.withoutHeartbeat(status);
    return found.withRevision(content.snapshot().revision()).withCacheTrouble(cache == null ? null : cache.problem());
  }

  /** Gets the first keys: those of a member, or else those of the cache. */
  private void start(boolean mayStartEmpty) {
    Optional<KeySnapshot> stored = cache == null ? Optional.empty() : cache.load();
    boolean hasAlternative = stored.isPresent() || cache != null && mayStartEmpty;
    try {
      list(hasAlternative ? Math.max(1, Opening.START_MILLIS - members.rotation.silentMillis()) : Members.REQUEST_MILLIS);
    } catch (MeridianException error) {
      if (error.isLasting() || error.isOwn()) {
        throw error;
      } else if (!hasAlternative) {
        throw error.withCacheTrouble(cache == null ? null : cache.problem());
      }
      content.reset(stored.orElse(KeySnapshot.EMPTY), resetReason);
      resetReason = ResetReason.CACHE;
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
    KeyPage page = KeyPage.first(members, range, KeyValues.PAGE_SIZE, 0, millis, allowsStale, Request.Traffic.STREAM);
    if (page.source().isCutOff() && cache != null && page.revision() < cache.load().orElse(KeySnapshot.EMPTY).revision()) {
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
      page = page.next(members, range, Request.Traffic.STREAM);
    }
    if (origin != null) {
      resetReason = origin.equals(page.origin()) ? resetReason : ResetReason.RESTORED;
      String cause = resetReason.equals(ResetReason.TOO_MANY_KEYS) ? "there were too many" : "of a " + resetReason;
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
      resetReason = ResetReason.TOO_MANY_KEYS;
      String problem = range.name() + " has " + count + " keys, but a live map is limited to " + keysMax;
      throw new MeridianException(MeridianException.TOO_MANY_KEYS, problem, "watch a longer prefix, or raise kv().keysMax", 0, null);
    }
  }

  @Override
  RuntimeException interrupted(RevisionException why) {
    String reason = why.code().equals(RevisionException.COMPACTED) ? ResetReason.COMPACTED : ResetReason.RESTORED;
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
    super.follow();
  }

  @Override
  long revision() {
    return content.snapshot().revision();
  }

  @Override
  void changed(List<KeyEvent> events, long revision) {
    KeySnapshot after = content.snapshot().after(events, revision);
    checkSize(after.size());
    content.apply(after, content.snapshot().withPrevious(events));
    if (!events.isEmpty()) {
      store();
    }
  }

  @Override
  void connected() {
    isWatched = true;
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
