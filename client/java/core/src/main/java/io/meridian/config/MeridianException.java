package io.meridian.config;

import java.util.concurrent.ThreadLocalRandom;

/** The error of a member, or of the client itself. Its texts contain no values of documents or secrets. */
public final class MeridianException extends RuntimeException {
  /** No member answered. The message has their addresses. */
  public static final String UNAVAILABLE = "UNAVAILABLE";

  /** A document does not fit the program's type, or was refused by its check. */
  public static final String INVALID_DOCUMENT = "INVALID_DOCUMENT";

  /** An option or a variable of the environment cannot be used. */
  public static final String INVALID_SETTINGS = "INVALID_SETTINGS";

  /** The client was closed. */
  public static final String CLOSED = "CLOSED";

  private static final long serialVersionUID = 1;
  private static final long RETRY_AFTER_MILLIS_MAX = 30_000;

  private final String code;
  private final String hint;
  private final int status;
  private long retryAfterMillis;

  MeridianException(String code, String message, String hint, int status, Throwable cause) {
    super(hint.isEmpty() ? message + " [" + code + "]" : message + " [" + code + "]; " + hint, cause);
    this.code = code;
    this.hint = hint;
    this.status = status;
  }

  MeridianException(String code, String message, Throwable cause) {
    this(code, message, "", 0, cause);
  }

  MeridianException(String code, String message) {
    this(code, message, "", 0, null);
  }

  static MeridianException invalidSettings(String message, Throwable cause) {
    return new MeridianException(INVALID_SETTINGS, message, cause);
  }

  /** The error of an unsuccessful answer. Proxies answer with other bodies than members. */
  static MeridianException ofAnswer(int status, String body) {
    return ofProblem(status, Json.membersOrNone(body));
  }

  /** The error in the body of an answer, or in the event {@code end}. */
  static MeridianException ofProblem(int status, java.util.Map<String, String> problem) {
    // Flags have the names of OFREP.
    String code = Json.text(problem.getOrDefault("code", problem.get("errorCode")));
    String message = Json.text(problem.getOrDefault("message", problem.get("errorDetails")));
    return new MeridianException(
        code.isEmpty() ? UNAVAILABLE : code,
        message.isEmpty() ? "the answer has status " + status : message,
        Json.text(problem.get("hint")),
        status,
        null);
  }

  /** Takes the time that a busy member asks to wait from the header {@code Retry-After}, which may be null. */
  MeridianException withRetryAfter(String seconds) {
    if (status == 429 && seconds != null && seconds.matches("[0-9]{1,9}")) {
      retryAfterMillis = Math.min(Long.parseLong(seconds) * 1_000, RETRY_AFTER_MILLIS_MAX);
    }
    return this;
  }

  /** That time, and up to half of it more, so that refused programs do not return together. Zero after other errors. */
  long requestedPauseMillis() {
    return retryAfterMillis + ThreadLocalRandom.current().nextLong(retryAfterMillis / 2 + 1);
  }

  /** The stable code, such as {@code CONFIG_NOT_FOUND}. Unlike the message, it does not change. */
  public String code() {
    return code;
  }

  /** What to do next; empty if there is no hint. */
  public String hint() {
    return hint;
  }

  /** The HTTP status; zero if no member answered. */
  public int status() {
    return status;
  }

  /** Whether another member would answer the same. */
  boolean isLasting() {
    return status >= 300 && status < 500 && status != 429 && status != 408;
  }
}
