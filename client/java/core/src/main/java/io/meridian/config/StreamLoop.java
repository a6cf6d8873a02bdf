package io.meridian.config;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.util.concurrent.ThreadLocalRandom;

/** Keeps one stream open, on a thread of its own: after a failure it pauses, and connects to another member. */
abstract class StreamLoop implements Runnable {
  /** The stream has to start again at once. */
  static final class Restart extends RuntimeException {
    private static final long serialVersionUID = 1;

    Restart() {
      super(null, null, false, false);
    }
  }

  /** Reads a stream until an exception ends it. */
  interface Reader {
    void read(Members.Stream stream) throws IOException;
  }

  private static final long SHORT_PAUSE_AFTER_PERMANENT_ERROR = 2_500;
  private static final long LONG_PAUSE_AFTER_PERMANENT_ERROR = 7_500;

  /** The wait for the first member. It grows each time that all members have failed, because they may only be slow. */
  private static final long HEADERS_MILLIS = 2_000;

  /** After a stream has worked for this time, the next pause is short. */
  private static final long LASTING_MILLIS = 5_000;

  final Members members;

  /** Guarded by this object. */
  private Members.Stream stream;

  private boolean isRestarting;

  /** Used by the thread only. Null until the member has sent something on the current stream. */
  private Deadline hasLastedAt;

  /** Streams that have failed since a member has sent something, and that have ended since one has lasted. */
  private int failures;

  private int ended;
  private boolean hasNewToken;

  StreamLoop(Members members) {
    this.members = members;
  }

  /** Whether the loop has to end. After this has changed, {@link #restart} must be called. */
  abstract boolean isOver();

  /** Follows one member, with {@link #read}. */
  abstract void follow() throws IOException;

  /** Called while no stream can be opened. */
  abstract void lost(MeridianException why);

  @Override
  public final void run() {
    while (begin()) {
      try {
        follow();
      } catch (Restart now) {
        failures = 0;
      } catch (IOException | RuntimeException error) {
        pause(recover(error));
      }
    }
  }

  private boolean begin() {
    synchronized (this) {
      isRestarting = false;
    }
    hasLastedAt = null;
    // A parser may have interrupted this thread, which would end every pause at once.
    Thread.interrupted();
    return !isOver();
  }

  /** Returns the pause before the next stream. */
  private long recover(Exception error) {
    if (hasLastedAt != null) {
      failures = 0;
      hasNewToken = false;
      ended = hasLastedAt.leftMillis() <= 0 ? 0 : ended;
    }
    MeridianException problem =
        error instanceof MeridianException known
            ? known
            : new MeridianException(MeridianException.UNAVAILABLE, "the stream has ended: " + error, error);
    if (isRestarting()) {
      return 0;
    } else if (problem.status() == 401 && !hasNewToken) {
      hasNewToken = true;
      members.credentials.expire();
      return 0;
    } else if (problem.isLasting()) {
      lost(problem);
      return ThreadLocalRandom.current().nextLong(SHORT_PAUSE_AFTER_PERMANENT_ERROR, LONG_PAUSE_AFTER_PERMANENT_ERROR);
    }
    boolean wasSilent = problem.getCause() instanceof SocketTimeoutException;
    // The end of one stream is no news: another member, or the same one, may continue it.
    if (++failures > 1 || wasSilent && members.count() == 1) {
      lost(members.unavailable(problem));
    }
    return (wasSilent ? 0 : Members.pauseMillis(ended++)) + members.rotation.requestedPauseMillis();
  }

  /**
   * Opens a stream and reads it.
   *
   * @param silenceMillis after this time without data, the stream of a member without heartbeats is dead
   */
  final void read(Request request, long silenceMillis, Reader reader) throws IOException {
    long limit = Math.min(HEADERS_MILLIS * (1 + failures / members.count()), Members.REQUEST_MILLIS);
    try (Members.Stream opened = members.follow(request, limit)) {
      synchronized (this) {
        if (isRestarting) {
          throw new Restart();
        }
        stream = opened;
      }
      opened.expectHeartbeats(silenceMillis);
      try {
        reader.read(opened);
      } catch (IOException | MeridianException error) {
        if (!isRestarting() && !(error instanceof MeridianException known && known.isLasting())) {
          opened.leave();
        }
        throw error;
      } finally {
        synchronized (this) {
          stream = null;
        }
      }
    }
  }

  /** Notes that the member has sent something. */
  final void works() {
    if (hasLastedAt == null) {
      hasLastedAt = Deadline.after(LASTING_MILLIS);
    }
  }

  /** Ends the current stream or pause. */
  final synchronized void restart() {
    isRestarting = true;
    if (stream != null) {
      stream.abort();
    }
    notifyAll();
  }

  private synchronized boolean isRestarting() {
    return isRestarting;
  }

  /** Waits, unless a restart ends the pause. */
  final synchronized void pause(long millis) {
    Deadline.after(millis).await(this, () -> isRestarting);
  }
}
