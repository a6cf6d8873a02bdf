package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.concurrent.Future;
import java.util.function.Consumer;

/** Runs the callbacks of the program, and notices those that fail or hang. Each live value has a lane, so none waits for another one. */
final class Callbacks {
  /** One call of a callback. */
  private static final class Call {
    boolean hasEnded;
  }

  private static final int THREADS_MAX = 64;
  private static final long SLOW_SECONDS = 10;

  private final Worker worker = new Worker("meridian-callbacks", THREADS_MAX);
  private final Timers timers;

  Callbacks(Timers timers) {
    this.timers = timers;
  }

  Lane lane(Runnable task) {
    return new Lane(worker, task);
  }

  /**
   * Calls a callback on this thread.
   *
   * @param owner names the live value in the log
   * @param whenSlow is called by another thread if the callback runs for too long, and never after this method has returned
   * @return the failure, or null
   */
  MeridianException call(Object owner, Runnable callback, Consumer<MeridianException> whenSlow) {
    Call call = new Call();
    Future<?> timer = timers.after(SLOW_SECONDS * 1_000, () -> noticeSlow(owner, call, whenSlow));
    try {
      callback.run();
      return null;
    } catch (Throwable error) {
      // Also checked exceptions, which Kotlin does not declare.
      Log.failure(owner + ": a callback failed", error);
      return problem(owner, "failed with " + error.getClass().getName());
    } finally {
      timer.cancel(false);
      synchronized (call) {
        call.hasEnded = true;
      }
    }
  }

  /** Calls a callback whose problems only appear in the log. */
  void call(Object owner, Runnable callback) {
    call(owner, callback, slow -> {});
  }

  private static void noticeSlow(Object owner, Call call, Consumer<MeridianException> whenSlow) {
    synchronized (call) {
      if (!call.hasEnded) {
        Log.write(Level.WARNING, owner + ": a callback has been running for " + SLOW_SECONDS + " s; later changes wait for it");
        whenSlow.accept(problem(owner, "has been running for " + SLOW_SECONDS + " s"));
      }
    }
  }

  private static MeridianException problem(Object owner, String text) {
    return new MeridianException(MeridianException.CALLBACK_FAILED, "a callback of " + owner + " " + text);
  }

  void close(long millis) {
    if (!worker.close(millis)) {
      Log.write(Level.WARNING, "the client is closed, but a callback still runs");
    }
  }
}
