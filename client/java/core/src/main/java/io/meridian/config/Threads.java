package io.meridian.config;

import java.util.ArrayList;
import java.util.List;

/** Creates daemon threads and waits for them, so that a closed client leaves none. */
final class Threads {
  private static final long RESTART_MILLIS = 1_000;

  private final List<Thread> threads = new ArrayList<>();

  synchronized Thread create(String name, Runnable task) {
    threads.removeIf(other -> other.getState() == Thread.State.TERMINATED);
    Thread thread = new Thread(task, name);
    thread.setDaemon(true);
    threads.add(thread);
    return thread;
  }

  /** Starts a task that runs until it is closed. It starts again after an error, such as a passing lack of memory. */
  void keepRunning(String name, Runnable task) {
    create(name, () -> repeatAfterErrors(name, task)).start();
  }

  private static void repeatAfterErrors(String name, Runnable task) {
    for (Throwable failure = null; ; ) {
      try {
        // Inside the block, because logging can fail for the same reason.
        if (failure != null) {
          Thread.sleep(RESTART_MILLIS);
          Log.failure("the thread " + name + " starts again", failure);
        }
        task.run();
        return;
      } catch (InterruptedException | RuntimeException | Error error) {
        failure = error;
      }
    }
  }

  /** Waits for all threads but the calling one. Returns false if one needs longer. */
  boolean join(long millis) {
    List<Thread> others;
    synchronized (this) {
      others = threads.stream().filter(thread -> thread != Thread.currentThread()).toList();
    }
    Deadline deadline = Deadline.after(millis);
    try {
      for (Thread thread : others) {
        thread.join(Math.max(1, deadline.leftMillis()));
        if (thread.isAlive()) {
          return false;
        }
      }
      return true;
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      return false;
    }
  }
}
