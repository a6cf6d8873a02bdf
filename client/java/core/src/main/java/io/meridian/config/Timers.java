package io.meridian.config;

import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Runs tasks that do not block after a delay, on a thread that exists only while one is waiting. */
final class Timers {
  private final ScheduledThreadPoolExecutor executor;

  Timers(Threads threads) {
    executor = new ScheduledThreadPoolExecutor(1, task -> threads.create("meridian-timers", task), new ThreadPoolExecutor.DiscardPolicy());
    executor.setKeepAliveTime(1, TimeUnit.SECONDS);
    executor.allowCoreThreadTimeOut(true);
    executor.setRemoveOnCancelPolicy(true);
  }

  /** After {@link #close}, the task never runs. */
  Future<?> after(long millis, Runnable task) {
    return executor.schedule(task, millis, TimeUnit.MILLISECONDS);
  }

  /** Repeats a task until it is cancelled. */
  Future<?> every(long millis, Runnable task) {
    // The executor would never repeat a task that has failed.
    Runnable guarded =
        () -> {
          try {
            task.run();
          } catch (RuntimeException | Error error) {
            Log.failure("an internal task failed", error);
          }
        };
    return executor.scheduleWithFixedDelay(guarded, millis, millis, TimeUnit.MILLISECONDS);
  }

  void close() {
    executor.shutdownNow();
  }
}
