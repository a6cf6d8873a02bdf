package io.meridian.config;

import java.lang.System.Logger.Level;

/**
 * The status of a live value that follows a document, and the lines that the log has about it. The follower guards all changes.
 *
 * <p>The state is {@code FROM_DEFAULT} until there is a content, whatever the connection does.
 */
final class Condition {
  /** Is told about changes of the connection, with the follower's lock held. */
  interface Observer {
    /** {@code problem} is why the document does not arrive, or null. */
    void changed(MeridianException problem);
  }

  private final Document document;
  private final Observer observer;
  private volatile Status status = Status.local(0);
  private State connection = State.STALE;
  private boolean hasContent;

  /** Why the document does not arrive. Like the next three, null if there is no such problem. */
  private MeridianException problem;

  private MeridianException agentProblem;
  private MeridianException callbackProblem;
  private MeridianException rejection;

  /** While the program waits for the first value, problems are its exception or one line in the log. */
  private boolean isOpening = true;

  Condition(Document document, Observer observer) {
    this.document = document;
    this.observer = observer;
  }

  Status status() {
    return status;
  }

  MeridianException problem() {
    return problem;
  }

  MeridianException rejection() {
    return rejection;
  }

  boolean hasContent() {
    return hasContent;
  }

  /** Ends the start, and logs why it had no current content. */
  void opened() {
    isOpening = false;
    if (problem != null) {
      log(Level.WARNING,
          problem.isLasting() ? describe(problem) : "starts without a member, " + status.state() + ": " + problem.getMessage());
    }
  }

  void accepted(Content content) {
    hasContent = true;
    rejection = null;
    publish(status.withValue(content.revision(), content.rollout()));
  }

  void cached(Content content) {
    // The rejected document is still the current one.
    connection = rejection == null ? State.FROM_CACHE : connection;
    hasContent = true;
    publish(status.withRevision(content.revision()));
  }

  void rejected(long revision, InvalidDocumentException invalid) {
    rejection = invalid.asErrorOf(document);
    publish(status.withRejected(new Rejected(revision, invalid.path(), String.valueOf(invalid.getMessage()))));
    // The reason can contain a value.
    log(Level.WARNING,
        "revision " + revision + " was rejected at \"" + invalid.path() + "\"" + invalid.expectation() + "; the last good value stays");
  }

  /** Records that the value follows its document. Returns whether it did not before. */
  boolean connected(Source source) {
    boolean wasInTrouble = problem != null || agentProblem != null;
    if (source.trouble() == null && wasInTrouble && !isOpening) {
      log(Level.INFO, "the document is followed again");
    } else if (source.trouble() != null && (agentProblem == null || !agentProblem.code().equals(source.trouble().code()))) {
      log(Level.WARNING, describe(source.trouble()));
    }
    connection = source.state();
    problem = null;
    agentProblem = source.trouble();
    publish(status);
    return wasInTrouble && agentProblem == null;
  }

  void missing(MeridianException why, long revision) {
    connection = State.CONNECTED;
    boolean isNew = setProblem(why);
    publish(isNew ? status.withRejected(new Rejected(revision, "", why.getMessage())) : status);
  }

  void lost(MeridianException why) {
    connection = connection == State.CONNECTED ? State.STALE : connection;
    setProblem(why);
    publish(status);
  }

  /** Returns whether the problem is another one. Members report one outage with several codes. */
  private boolean setProblem(MeridianException why) {
    boolean isNew = problem == null || (why.isLasting() || problem.isLasting()) && !problem.code().equals(why.code());
    problem = why;
    if (isNew && !isOpening) {
      log(Level.WARNING, describe(why));
    }
    return isNew;
  }

  private String describe(MeridianException why) {
    if (document.kind() == Document.Kind.FLAGS && why.status() == 403 && Flags.isRefusal(why)) {
      return "each evaluation is a request, because no definitions arrive. If the caller has the permission `evaluate`, an upgrade of "
          + "members and agents to version 0.2 avoids the requests: " + why.getMessage();
    }
    String kept = hasContent ? "; the last value stays: " : "; the default stays: ";
    return (why.status() == 404 ? "the document does not exist" : "the document cannot be followed") + kept + why.getMessage();
  }

  /** Sets why the callbacks have not succeeded, or null. */
  void setCallbackProblem(MeridianException why) {
    callbackProblem = why;
    publish(status);
  }

  /** Sets why the cache cannot be used, or null. */
  void setCacheProblem(String why) {
    if (why != null && status.cacheTrouble().isEmpty()) {
      log(Level.WARNING, "the cache cannot be used: " + why);
    }
    publish(status.withCacheTrouble(why));
  }

  private void publish(Status next) {
    MeridianException trouble = problem != null ? problem : agentProblem != null ? agentProblem : hasContent ? callbackProblem : rejection;
    status = next.withState(hasContent ? connection : State.FROM_DEFAULT).withTrouble(trouble);
    observer.changed(problem);
  }

  private void log(Level level, String text) {
    Log.write(level, document + ": " + text);
  }
}
