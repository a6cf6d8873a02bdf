package io.meridian.config;

/** A token bucket for repeated attempts, so that a stall cannot multiply the load. */
final class RetryBudget {
  /** What each first attempt adds. */
  private static final double SHARE = 0.2;

  /** Added regardless of the load. */
  private static final double PER_SECOND = 20;

  /** Enough for all calls in flight to try several members at once. */
  static final int TOKENS_MAX = 256;

  private static final long CHECK_MILLIS = 10;

  private double tokens = TOKENS_MAX;
  private long refilledNanos = System.nanoTime();

  /** Records a first attempt. */
  synchronized void deposit() {
    tokens = Math.min(tokens + SHARE, TOKENS_MAX);
  }

  /** Waits for a token. Returns false after the deadline or an interrupt. */
  synchronized boolean withdraw(Deadline deadline) {
    try {
      for (refill(); tokens < 1; refill()) {
        if (deadline.leftMillis() <= CHECK_MILLIS) {
          return false;
        }
        wait(CHECK_MILLIS);
      }
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      return false;
    }
    tokens--;
    return true;
  }

  private void refill() {
    long now = System.nanoTime();
    tokens = Math.min(tokens + (now - refilledNanos) / 1e9 * PER_SECOND, TOKENS_MAX);
    refilledNanos = now;
  }
}
