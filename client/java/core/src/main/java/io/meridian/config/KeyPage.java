package io.meridian.config;

import java.util.List;
import java.util.Map;

/**
 * The answer to a read of keys. It is linearizable, unless an agent answers from its memory.
 *
 * @param revision that of the store, or the one that was asked for
 * @param count the number of keys in the whole range
 * @param size the limit of the request; zero if it had none
 */
record KeyPage(List<KeyEntry> entries, long revision, long count, boolean hasMore, int size, Origin origin, Source source) {
  /** The history that revisions belong to. After a restore, the same numbers mean other changes. */
  record Origin(long generation, String cluster) {
    static Origin of(long generation, Map<String, String> header) {
      return new Origin(generation, Json.text(header.get("cluster_id")));
    }
  }

  /** The size of keys and values at which members end a page. */
  private static final String PAGE_BYTES = Integer.toString(4 << 20);

  static KeyPage read(Members members, KeyRange range, Map<String, ?> options) {
    return of(members.send(request(range, options), Members.REQUEST_MILLIS), options);
  }

  /** Reads little, without waiting behind calls. */
  static KeyPage readReserved(Members members, KeyRange range, Map<String, ?> options) {
    return of(members.send(request(range, options).reserved(), Members.REQUEST_MILLIS), options);
  }

  /** Reads the first page of a range, which can have fewer keys than its size. Revision zero means now. */
  static KeyPage first(Members members, KeyRange range, int size, long revision, long millis, boolean allowsStale, Request.Traffic traffic) {
    Map<String, ?> options = revision == 0 ? Map.of("limit", size) : Map.of("limit", size, "revision", revision);
    try {
      Request request = request(range, options).with("Meridian-Page-Bytes", PAGE_BYTES).allowingStale(allowsStale).as(traffic);
      return of(members.send(request, millis), options);
    } catch (MeridianException error) {
      if (size == 1 || !error.code().equals(MeridianException.MESSAGE_TOO_LARGE)) {
        throw error;
      }
      // Older members do not limit a page by its size.
      return first(members, range, Math.max(1, size / 8), revision, Members.REQUEST_MILLIS, allowsStale, traffic);
    }
  }

  private static Request request(KeyRange range, Map<String, ?> options) {
    return Request.json("POST", "/v3/kv/range", range.json(options));
  }

  private static KeyPage of(Members.Answer answer, Map<String, ?> options) {
    Map<String, String> fields = answer.fields();
    Map<String, String> header = Json.membersOrNone(fields.get("header"));
    RangeResult found = RangeResult.of(fields, options, Json.number(header.get("revision")));
    return new KeyPage(
        found.entries(),
        found.revision(),
        found.count(),
        found.more(),
        options.get("limit") instanceof Integer size ? size : 0,
        Origin.of(answer.generation(), header),
        Source.ofHeaders(answer.headers()));
  }

  /** Reads the page after this one, at the same revision. */
  KeyPage next(Members members, KeyRange range, Request.Traffic traffic) {
    KeyRange rest = range.after(entries.get(entries.size() - 1).rawKey);
    KeyPage next = first(members, rest, size, revision, Members.REQUEST_MILLIS, source.trouble() != null, traffic);
    if (!next.origin.equals(origin)) {
      String problem = "the cluster was restored between two pages of " + range.name();
      throw new RevisionException(RevisionException.RESTORED, problem, "list them again", 0);
    }
    return next;
  }
}
