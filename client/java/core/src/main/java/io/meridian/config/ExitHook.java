package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.Arrays;

/**
 * Flushes a client that is still open when the JVM shuts down, and reports a normal end.
 *
 * <p>The client stays open, because the hooks of the program run at the same time and may still serve requests.
 */
final class ExitHook {
  private static final long FLUSH_MILLIS = 2_000;

  /** Null if this JVM does not tell it. */
  private static final ExitStatus STATUS = isStatusLogged() ? new ExitStatus() : null;

  private static volatile boolean hasMainFailed;

  static {
    Thread.getAllStackTraces().keySet().stream().filter(thread -> thread.getName().equals("main")).forEach(ExitHook::observe);
  }

  private final Thread thread;

  ExitHook(MeridianClient client) {
    thread = new Thread(() -> run(client), "meridian-exit");
    try {
      Runtime.getRuntime().addShutdownHook(thread);
    } catch (IllegalStateException shuttingDown) {
      Log.write(Level.DEBUG, "the JVM is shutting down, so only closing the client flushes it");
    }
  }

  void remove() {
    try {
      Runtime.getRuntime().removeShutdownHook(thread);
    } catch (IllegalStateException shuttingDown) {
      // The hook runs already, and repeats nothing that was sent.
    }
  }

  /** Other managers ignore filters, or would print the entry. */
  private static boolean isStatusLogged() {
    return ModuleLayer.boot().findModule("java.logging").isPresent()
        && System.getProperty("java.util.logging.manager") == null;
  }

  private static void observe(Thread main) {
    Thread.UncaughtExceptionHandler earlier = main.getUncaughtExceptionHandler();
    main.setUncaughtExceptionHandler(
        (thread, error) -> {
          hasMainFailed = true;
          earlier.uncaughtException(thread, error);
        });
  }

  private static void run(MeridianClient client) {
    client.flags().flushLast(FLUSH_MILLIS);
    client.cache().flush(FLUSH_MILLIS);

    // An unknown status counts as a failure, because a missed crash would let a harmful rollout continue.
    boolean isZero = STATUS != null && STATUS.isZero();
    if (!hasMainFailed && (isZero || !isCalled("java.lang.Runtime", "exit"))) {
      // The JVM calls this method when the last thread has ended, and another one after a signal.
      client.reports().close(isZero || isCalled("java.lang.Shutdown", "shutdown"));
    }
  }

  private static boolean isCalled(String type, String method) {
    return Thread.getAllStackTraces().values().stream()
        .flatMap(Arrays::stream)
        .anyMatch(frame -> frame.getClassName().equals(type) && frame.getMethodName().equals(method));
  }
}
