package io.meridian.config;

import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Which content of a document a live value uses. It has no values, and is guarded by the follower.
 *
 * <pre>
 *   accepted --callbacks have returned--> applied
 *            --one has failed or hangs--> failed
 * </pre>
 */
final class DocumentReport {
  /** The use of one content. Its revision changes if the same content arrives again. */
  static final class Use {
    private final long sinceMillis = System.currentTimeMillis();
    private long revision;
    private String digest = "";
    private boolean hasFailed;
  }

  /**
   * The entry of a report.
   *
   * @param severity the worst entry stands for all live values of a document
   */
  record Entry(Document document, int severity, long revision, Map<String, Object> json) {}

  private static final int PLACE_LENGTH_MAX = 64;

  private Use accepted = new Use();
  private Use applied = accepted;

  /** Null unless a callback has failed or hangs. */
  private Use failed;

  private long rejectedRevision;
  private String place = "";
  private long preparedRevision;

  /** Records a valid content, and returns its use. */
  Use accept(Content content, boolean isNew) {
    if (isNew) {
      accepted = new Use();
    }
    accepted.revision = content.revision();
    accepted.digest = content.digest();
    rejectedRevision = 0;
    preparedRevision = 0;
    return accepted;
  }

  /** Records that all callbacks have returned. Returns false if one of them has failed. */
  boolean apply(Use use) {
    if (!use.hasFailed) {
      applied = use;
      failed = null;
    }
    return !use.hasFailed;
  }

  /** Records a callback that has failed, or that hangs and can still succeed. */
  void fail(Use use, boolean isFinal) {
    failed = use;
    use.hasFailed |= isFinal;
  }

  void reject(long revision, String path) {
    rejectedRevision = revision;
    place = path.substring(0, Math.min(path.length(), PLACE_LENGTH_MAX));
    preparedRevision = 0;
  }

  void prepare(long revision) {
    preparedRevision = revision;
  }

  Entry entry(Document document, boolean isStale) {
    Use shown = failed == null ? applied : failed;
    // A rejected content is newer than the one whose callback has failed.
    boolean isRejected = rejectedRevision != 0;
    boolean isFailed = failed != null && !isRejected;
    Map<String, Object> fields = new LinkedHashMap<>();
    fields.put("document", document.name());
    fields.put("target", document.target().json());
    fields.put("status", isRejected ? "rejected" : isFailed ? "failed" : "applied");
    fields.put("revision", shown.revision);
    fields.put("sha256", shown.digest);
    fields.put("rejected_revision", isFailed ? shown.revision : rejectedRevision);
    fields.put("place", isRejected ? place : isFailed ? "callback" : isStale ? "stream" : "");
    fields.put("prepared_revision", preparedRevision);
    fields.put("since_unix_ms", shown.sinceMillis);
    return new Entry(document, isFailed ? 2 : isRejected ? 1 : 0, shown.revision, fields);
  }
}
