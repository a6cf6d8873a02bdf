package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The streams of documents of a client: one for each instance for which documents are resolved. The first also has the secrets. */
final class Feeds {
  /**
   * Identifies a feed.
   *
   * @param part empty for the main feed of the target
   */
  private record Key(Target target, String part) {}

  private static final Key SECRETS = new Key(Target.NONE, "secrets");

  /** How many documents one stream can have, as members allow. */
  private static final int DOCUMENTS_MAX = 4_096;

  private final MeridianClient client;
  private final Map<Key, Feed> feeds = new HashMap<>();

  /** Whether members are too old to send several documents on one stream. */
  private boolean areSingle;

  /** Secrets have no target. They use the stream of the first one, so that they change together with its documents. */
  private Target firstTarget;

  /** Whether an agent or member has refused that. */
  private boolean areSecretsApart;

  private boolean isClosed;
  private long noticedGeneration;

  Feeds(MeridianClient client) {
    this.client = client;
  }

  synchronized void follow(Follower<?> follower) {
    Key key = key(follower.document());
    follow(follower, key);
    if (firstTarget == null && key.part().isEmpty()) {
      firstTarget = key.target();
      if (feeds.containsKey(SECRETS)) {
        moveSecrets(feeds.get(SECRETS));
      }
    }
  }

  /** Gives the secrets of a feed a stream without documents. */
  synchronized void separateSecrets(Feed feed) {
    Log.write(Level.WARNING, "the agent or member sends secrets apart from documents, so they do not change together");
    areSecretsApart = true;
    moveSecrets(feed);
  }

  /** Passes the secrets of a feed to the one that is now right for them. */
  private void moveSecrets(Feed from) {
    for (Follower<?> follower : from.followers(false)) {
      if (follower.document().kind() == Document.Kind.SECRET && !isClosed) {
        Key key = key(follower.document());
        follow(follower, key);
        feeds.get(key).inherit(from);
        from.remove(follower);
      }
    }
    from.requestRestart();
    from.restartIfRequested();
  }

  private void follow(Follower<?> follower, Key key) {
    if (isClosed) {
      throw MeridianException.closed();
    }
    Document document = follower.document();
    Feed feed = feeds.get(key);
    if (feed == null) {
      feed = new Feed(client, this, key.target(), areSingle && document.kind() != Document.Kind.SECRET);
      feeds.put(key, feed);
      feed.add(follower);
      client.threads().keepRunning("meridian-stream", feed);
      return;
    }
    if (feed.size() >= DOCUMENTS_MAX) {
      String problem = "a client follows at most " + DOCUMENTS_MAX + " documents and secrets of one instance";
      throw MeridianException.invalidSettings(problem, null);
    }
    List<Follower<?>> displaced = new ArrayList<>();
    if (document.kind() == Document.Kind.FLAGS) {
      feed.followers(false).stream().filter(other -> other.document().isPlainFlags()).forEach(displaced::add);
      displaced.forEach(feed::remove);
    }
    boolean isFirstRequest = feed.add(follower);
    displaced.forEach(this::follow);
    if (document.kind() != Document.Kind.PLAIN) {
      // The program waits for this stream.
      feed.restartIfRequested();
    } else if (isFirstRequest) {
      client.timers().after(feed.restartMillis(), feed::restartIfRequested);
    }
  }

  private Key key(Document document) {
    if (document.kind() == Document.Kind.SECRET) {
      return firstTarget == null || areSecretsApart || areSingle ? SECRETS : new Key(firstTarget, "");
    } else if (areSingle) {
      return ownKey(document);
    }
    Key main = new Key(document.target(), "");
    // A stream that asks for definitions gets them in place of every document with the name `flags`.
    boolean collides =
        document.isPlainFlags()
            && feeds.containsKey(main)
            && feeds.get(main).followers(false).stream().anyMatch(other -> other.document().kind() == Document.Kind.FLAGS);
    return collides ? ownKey(document) : main;
  }

  private static Key ownKey(Document document) {
    return new Key(document.target(), document.kind() + " " + document.key());
  }

  synchronized void unfollow(Follower<?> follower) {
    for (Feed feed : feeds.values()) {
      if (feed.remove(follower) && feed.requestRestart()) {
        client.timers().after(feed.restartMillis(), feed::restartIfRequested);
      }
    }
  }

  /** Gives each document of a feed a stream of its own, because members are too old for one with all of them. */
  synchronized void split(Feed feed) {
    areSingle = true;
    isolate(feed, feed.followers(false));
  }

  /** Moves live values from a feed to feeds with only their document. */
  synchronized void isolate(Feed feed, List<Follower<?>> followers) {
    // One of them may have been closed meanwhile.
    for (Follower<?> follower : feed.followers(false)) {
      if (followers.contains(follower) && !isClosed) {
        feed.remove(follower);
        follow(follower, ownKey(follower.document()));
        feeds.get(ownKey(follower.document())).inherit(feed);
      }
    }
  }

  /** Removes a feed without documents. Returns whether it has to end. */
  synchronized boolean isUnused(Feed feed) {
    if (isClosed || feed.size() == 0) {
      feeds.values().remove(feed);
      return true;
    }
    return false;
  }

  /** Whether nobody has reported yet that the cluster was restored. */
  synchronized boolean isNews(long generation) {
    boolean isNew = generation == 0 || generation != noticedGeneration;
    noticedGeneration = generation;
    return isNew;
  }

  synchronized List<Follower<?>> followers() {
    List<Follower<?>> found = new ArrayList<>();
    feeds.values().forEach(feed -> found.addAll(feed.followers(false)));
    return found;
  }

  void close() {
    List<Feed> open;
    synchronized (this) {
      isClosed = true;
      open = List.copyOf(feeds.values());
    }
    open.forEach(Feed::restart);
  }
}
