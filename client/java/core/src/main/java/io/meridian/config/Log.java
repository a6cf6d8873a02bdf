package io.meridian.config;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.stream.Stream;

/** The log of the library. Its lines have names and paths, but no values. */
final class Log {
  private static final Logger LOGGER = System.getLogger("meridian");
  private static final int STACK_LINES = 20;

  private Log() {}

  static void write(Level level, String text) {
    LOGGER.log(level, "meridian: " + text);
  }

  /** Logs the type and the stack of an error. Its message can contain a value. */
  static void failure(String text, Throwable error) {
    StringBuilder lines = new StringBuilder(text).append(": ").append(error.getClass().getName());
    Stream.of(error.getStackTrace()).limit(STACK_LINES).forEach(place -> lines.append("\n\tat ").append(place));
    write(Level.ERROR, lines.toString());
  }
}
