package io.meridian.config;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;

/** Follows all registered keys on one stream. It needs no revisions, because each key is compared after its watch has begun. */
final class ClaimWatch extends StreamLoop {
  /** Restarts are collected, because programs register one key after another. */
  private static final long COLLECT_MILLIS = 500;

  /** Members without heartbeats show with the progress of the first watch that they are alive. */
  private static final long PROGRESS_MILLIS = 15_000;

  private final MeridianClient client;
  private final Registrar registrar;

  ClaimWatch(MeridianClient client, Registrar registrar) {
    super(client.members());
    this.client = client;
    this.registrar = registrar;
  }

  @Override
  boolean isOver() {
    return registrar.isClosed();
  }

  @Override
  void lost(MeridianException why) {
    // The keys are compared regularly meanwhile, and those steps report problems.
  }

  @Override
  void follow() throws IOException {
    List<Claim> claims;
    synchronized (registrar) {
      claims = registrar.claims().stream().filter(Claim::wantsWatch).toList();
      claims.forEach(claim -> claim.isInStream = true);
    }
    if (claims.isEmpty()) {
      pause(COLLECT_MILLIS);
      return;
    }
    Future<?> checks = client.timers().every(COLLECT_MILLIS, this::restartIfOutdated);
    try {
      read(request(claims), 3 * PROGRESS_MILLIS, stream -> readLines(stream, claims));
    } finally {
      checks.cancel(false);
      synchronized (registrar) {
        claims.forEach(claim -> claim.unwatch(false));
      }
    }
  }

  /** Restarts a stream that lacks a key, or has none that is needed. */
  private void restartIfOutdated() {
    boolean isOutdated;
    synchronized (registrar) {
      List<Claim> wanted = registrar.claims().stream().filter(Claim::wantsWatch).toList();
      isOutdated = wanted.isEmpty() || wanted.stream().anyMatch(claim -> !claim.isInStream);
    }
    if (isOutdated) {
      restart();
    }
  }

  /** The id of each watch is the position of its key, counted from one. */
  private static Request request(List<Claim> claims) {
    List<Object> watches = new ArrayList<>();
    for (Claim claim : claims) {
      watches.add(Map.of("create_request", claim.key.json(Map.of("watch_id", watches.size() + 1, "progress_notify", watches.isEmpty()))));
    }
    return Request.lines("/v3/watch", watches).with("Meridian-Progress-Interval-Ms", Long.toString(PROGRESS_MILLIS));
  }

  private void readLines(Members.Stream stream, List<Claim> claims) throws IOException {
    Events lines = new Events(stream.body);
    for (int answered = 0; ; works()) {
      String text = lines.line();
      if (text.isBlank()) {
        if (stream.isReplaced() || stream.isOutranked()) {
          throw new Restart();
        }
        continue;
      }
      Map<String, String> line = Json.members(text);
      if (line.containsKey("error")) {
        throw Answers.error(0, Map.of(), line);
      }
      Map<String, String> result = Json.members(line.get("result"));
      // A refusal has no id, but members answer in the order of the requests.
      long id = "true".equals(result.get("created")) ? ++answered : Json.number(result.get("watch_id"));
      if (id >= 1 && id <= claims.size()) {
        notice(claims.get((int) id - 1), result);
      }
    }
  }

  private void notice(Claim claim, Map<String, String> result) {
    boolean isCancelled = "true".equals(result.get("canceled"));
    MeridianException why = isCancelled ? KeyStream.refusal(members, Json.text(result.get("cancel_reason"))) : null;
    if (why != null && why.status() == 401) {
      throw why;
    }
    List<String> events = Json.items(result.get("events"));
    synchronized (registrar) {
      if (isCancelled) {
        claim.unwatch(Json.number(result.get("compact_revision")) == 0);
      } else if ("true".equals(result.get("created"))) {
        claim.watched();
      } else if (!events.isEmpty()) {
        claim.changed(KeyEntry.of(Json.members(events.get(events.size() - 1)).get("kv")));
      }
      if (claim.isDue) {
        registrar.wake();
      }
    }
  }
}
