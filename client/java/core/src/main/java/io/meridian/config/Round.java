package io.meridian.config;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Collects the documents of one revision, from the events of one stream. */
final class Round {
  /** The longest wait for a synchronised switch. The clock of this host may be wrong. */
  private static final long SWITCH_MILLIS_MAX = 10_000;

  final Members.Stream stream;
  final Heartbeats body;
  private final Feed feed;
  private List<Map<String, String>> documents = new ArrayList<>();
  private boolean isFirst = true;
  private Source source = Source.MEMBER;

  Round(Feed feed, Members.Stream stream, Heartbeats body) {
    this.feed = feed;
    this.stream = stream;
    this.body = body;
  }

  boolean isFirst() {
    return isFirst;
  }

  Source source() {
    return source;
  }

  /** Processes an event. An exception ends the stream. */
  void add(Events.Event event) {
    Map<String, String> data;
    try {
      data = Json.members(event.data());
    } catch (IllegalArgumentException invalid) {
      throw new MeridianException(MeridianException.UNAVAILABLE, "an event of the member cannot be read", invalid);
    }
    switch (event.name()) {
      case "document", "missing" -> {
        if (feed.isSingle()) {
          Change change = Change.ofSingle(feed.onlyDocument(), event.id(), data);
          complete(List.of(change), Json.number(data.get("read_revision")));
        } else {
          feed.differences.decode(data, feed::forgetId);
          documents.add(data);
        }
      }
      case "revision" -> {
        long revision = Json.number(data.get("read_revision"));
        List<Change> changes = documents.stream().map(document -> Change.of(document, revision)).toList();
        documents = new ArrayList<>();
        complete(changes, revision);
      }
      case "source" -> {
        source = Source.ofEvent(data);
        // Values are not current before the first documents have arrived.
        if (!isFirst || source.trouble() != null || feed.isSingle()) {
          feed.connected(source);
        }
      }
      case "end" -> {
        if ("true".equals(data.get("retry"))) {
          throw new MeridianException(MeridianException.UNAVAILABLE, "the member ended the stream");
        }
        throw feed.members.credentials.explain(Answers.error((int) Json.number(data.get("status")), Map.of(), data));
      }
      default -> {
        // An event of a later version.
      }
    }
  }

  private void complete(List<Change> changes, long revision) {
    long wait = 0;
    for (Change change : changes) {
      wait = Math.max(wait, change.fromMillis() - System.currentTimeMillis());
    }
    // All instances switch at the same time. Members announce it seconds before.
    if (wait > 0) {
      body.suspend(Math.min(wait, SWITCH_MILLIS_MAX));
      feed.pause(Math.min(wait, SWITCH_MILLIS_MAX));
    }
    feed.complete(this, changes, revision);
    isFirst = false;
  }
}
