package io.meridian.config;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;

/**
 * The stream of changes of a range of keys, which live maps and watches from a saved revision share.
 *
 * <pre>
 *   the stream fails                      watch again, behind the last revision
 *   that revision was compacted           interrupted
 *   another epoch or cluster answers      interrupted: it was restored
 *   the member has a lower revision       if a linearizable read has one, too, the store was restored; else the member is behind
 * </pre>
 */
abstract class KeyStream extends StreamLoop implements KeyTasks.Task {
  /** Older members have no heartbeats in watches, so they are asked for progress every second. That can be late. */
  private static final long SILENCE_MILLIS = 5_000;

  final KeyRange range;
  final Pulse pulse = new Pulse();

  /** Null until a member has answered. Used by one thread at a time, like all that follows. */
  KeyPage.Origin origin;

  private final long progressMillis;
  private final boolean asksForPrevious;
  private boolean hasHeartbeats = true;

  /** Whether the last line was the first of a stream, and missed events may follow it. */
  private boolean isBehind;

  /** Progress keeps the revision ahead of compactions while nothing changes. */
  KeyStream(Members members, KeyRange range, long progressMillis, boolean asksForPrevious) {
    super(members);
    this.asksForPrevious = asksForPrevious;
    this.range = range;
    this.progressMillis = progressMillis;
  }

  /** All changes up to this revision have been passed on. */
  abstract long revision();

  /** Called when a member has begun a watch. */
  abstract void connected();

  /** Takes the events of whole revisions up to a new one. There may be none. */
  abstract void changed(List<KeyEvent> events, long revision);

  /** Called if the changes after {@link #revision} are not available. Returns the exception that ends the stream. */
  abstract RuntimeException interrupted(RevisionException why);

  @Override
  void follow() throws IOException {
    Map<String, Object> watch = range.json(Map.of("start_revision", Long.toString(revision() + 1), "progress_notify", true));
    if (asksForPrevious) {
      watch.put("prev_kv", true);
    }
    Request request = Request.json("POST", "/v3/watch", Map.of("create_request", watch));
    String interval = Long.toString(hasHeartbeats ? progressMillis : 1_000);
    read(request.with("Meridian-Progress-Interval-Ms", interval), SILENCE_MILLIS, this::readLines);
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
    long reached = Json.number(header.get("revision"));
    if ("true".equals(result.get("canceled")) || Json.number(result.get("compact_revision")) != 0) {
      throw cancellation(result);
    }

    if ("true".equals(result.get("created"))) {
      checkHistory(KeyPage.Origin.of(stream.generation, header), reached);
      isBehind = reached > revision();
      connected();
      works();
      return false;
    }

    List<KeyEvent> events = new ArrayList<>();
    for (String json : Json.items(result.get("events"))) {
      Map<String, String> fields = Json.members(json);
      KeyEntry entry = KeyEntry.of(fields.get("kv"));
      // While a watch catches up, the header is ahead of its events.
      reached = entry.revision();
      if (reached > revision()) {
        KeyEvent event = new KeyEvent(Json.text(fields.get("type")).equals("DELETE") ? KeyEvent.Type.DELETE : KeyEvent.Type.PUT, entry);
        events.add(fields.containsKey("prev_kv") ? event.withPrevious(KeyEntry.of(fields.get("prev_kv"))) : event);
      }
    }
    if (reached > revision()) {
      changed(Collections.unmodifiableList(events), reached);
    }
    return !events.isEmpty();
  }

  private void checkHistory(KeyPage.Origin found, long reached) {
    origin = origin == null ? found : origin;
    if (!found.equals(origin) || reached < revision() && hasGoneBack()) {
      throw interrupt(RevisionException.RESTORED, "the cluster was restored, or the revision is of another cluster or tenant");
    }
  }

  private boolean hasGoneBack() {
    KeyPage page = KeyPage.readReserved(members, KeyRange.of(range.first()), Map.of());
    if (page.source().trouble() != null) {
      throw page.source().trouble();
    }
    return page.revision() < revision();
  }

  private RuntimeException cancellation(Map<String, String> result) {
    String reason = Json.text(result.get("cancel_reason"));
    if (Json.number(result.get("compact_revision")) != 0 || reason.contains("compacted")) {
      return interrupt(RevisionException.COMPACTED, "a compaction or restore has removed them");
    }
    return refusal(members, reason);
  }

  private RuntimeException interrupt(String code, String why) {
    String problem = "the changes of " + range.name() + " after revision " + revision() + " are not available: " + why;
    return interrupted(new RevisionException(code, problem, "read the keys again, and watch from that revision", 0));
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
}
