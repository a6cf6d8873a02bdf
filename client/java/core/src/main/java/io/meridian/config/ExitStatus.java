package io.meridian.config;

import java.util.logging.Filter;
import java.util.logging.Level;
import java.util.logging.Logger;

/** The status of {@code System.exit}. Shutdown hooks do not get it, but the JVM logs it before it starts the hooks. */
final class ExitStatus {
  /** A logger without a reference would lose its settings. */
  private final Logger logger = Logger.getLogger(Runtime.class.getName());

  private volatile String message = "";

  /** Starts to observe the logger, without changing its output. */
  ExitStatus() {
    boolean isShown = logger.isLoggable(Level.FINE);
    Filter earlier = logger.getFilter();
    logger.setFilter(
        entry -> {
          // The first call decides; later ones block.
          if (message.isEmpty() && entry.getThrown() != null) {
            message = String.valueOf(entry.getThrown().getMessage());
          }
          return isShown && (earlier == null || earlier.isLoggable(entry));
        });
    logger.setLevel(Level.FINE);
  }

  /** False if the status is unknown. */
  boolean isZero() {
    return message.equals("Runtime.exit(0)");
  }
}
