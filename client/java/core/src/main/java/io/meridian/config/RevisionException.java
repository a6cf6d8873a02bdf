package io.meridian.config;

/** The members do not have a revision that a read or a watch needs. {@link #code} says why. */
public final class RevisionException extends MeridianException {
  /** A compaction or a restore has removed the revision. */
  public static final String COMPACTED = "COMPACTED";

  /** The revision of a read does not exist yet. */
  public static final String FUTURE_REVISION = "FUTURE_REVISION";

  /** The revision belongs to another history. */
  public static final String RESTORED = "RESTORED";

  private static final long serialVersionUID = 1;

  RevisionException(String code, String problem, String hint, int status) {
    super(code, problem, hint, status, null);
  }
}
