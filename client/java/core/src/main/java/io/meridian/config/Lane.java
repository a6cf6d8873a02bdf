package io.meridian.config;

/** Runs a task on a worker, never twice at the same time. All requests during a run cause one further run. */
final class Lane {
  private final Worker worker;
  private final Runnable task;
  private boolean isRunning;
  private boolean isRequested;

  Lane(Worker worker, Runnable task) {
    this.worker = worker;
    this.task = task;
  }

  synchronized void request() {
    isRequested = true;
    if (!isRunning) {
      isRunning = true;
      worker.add(this::run);
    }
  }

  synchronized boolean isIdle() {
    return !isRunning;
  }

  private void run() {
    synchronized (this) {
      isRequested = false;
    }
    try {
      task.run();
    } finally {
      synchronized (this) {
        isRunning = false;
        // At the end of the queue, so that a busy lane does not keep a thread for itself.
        if (isRequested) {
          request();
        }
      }
    }
  }
}
