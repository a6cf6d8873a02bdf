package io.meridian.config;

import java.util.List;
import java.util.Map;

/**
 * The answer to a read of keys. It is linearizable, unless an agent answers from its memory.
 *
 * @param revision that of the store, or the one that was asked for
 * @param count the number of keys in the whole range
 */
record KeyPage(List<KeyEntry> entries, long revision, long count, boolean hasMore, Origin origin, Source source) {
  /** The history that revisions belong to. After a restore, the same numbers mean other changes. */
  record Origin(long generation, String cluster) {
    static Origin of(long generation, Map<String, String> header) {
      return new Origin(generation, Json.text(header.get("cluster_id")));
    }
  }

  static KeyPage read(Members members, KeyRange range, Map<String, ?> options) {
    return read(members, range, options, Members.REQUEST_MILLIS, false);
  }

  static KeyPage read(Members members, KeyRange range, Map<String, ?> options, long millis, boolean allowsStale) {
    Members.Answer answer = members.send(Request.json("POST", "/v3/kv/range", range.json(options)).allowingStale(allowsStale), millis);
    Map<String, String> fields = answer.fields();
    Map<String, String> header = Json.membersOrNone(fields.get("header"));
    return new KeyPage(
        Json.items(fields.get("kvs")).stream().map(KeyEntry::of).toList(),
        options.get("revision") instanceof Long asked ? asked : Json.number(header.get("revision")),
        Json.number(fields.get("count")),
        "true".equals(fields.get("more")),
        Origin.of(answer.generation(), header),
        Source.ofHeaders(answer.headers()));
  }

  /** Reads the page after this one, at the same revision. */
  KeyPage next(Members members, KeyRange range, int size) {
    KeyRange rest = range.after(entries.get(entries.size() - 1).rawKey);
    KeyPage next = read(members, rest, Map.of("limit", size, "revision", revision), Members.REQUEST_MILLIS, source.trouble() != null);
    if (!next.origin.equals(origin)) {
      String problem = "the cluster was restored between two pages of " + range.name();
      throw new RevisionException(RevisionException.RESTORED, problem, "list them again", 0);
    }
    return next;
  }
}
