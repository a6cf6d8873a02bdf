package io.meridian.config;

import java.util.function.BooleanSupplier;

/** A time of the monotonic clock. */
record Deadline(long nanos) {
  static Deadline after(long millis) {
    return new Deadline(System.nanoTime()).plus(millis);
  }

  Deadline plus(long millis) {
    // Limited to about thirty years, which cannot overflow.
    return new Deadline(nanos + Math.min(millis, 1_000_000_000_000L) * 1_000_000);
  }

  /** Zero or negative if the time has passed. */
  long leftMillis() {
    return (nanos - System.nanoTime()) / 1_000_000;
  }

  /** Waits until this time or until the condition holds, and returns the condition. The caller holds the monitor. */
  boolean await(Object monitor, BooleanSupplier condition) {
    try {
      for (long left = leftMillis(); left > 0 && !condition.getAsBoolean(); left = leftMillis()) {
        monitor.wait(left);
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    return condition.getAsBoolean();
  }
}
