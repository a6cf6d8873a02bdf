package io.meridian.config;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;

/** The watches and leases of a client, each with a thread. They end with the client. */
final class KeyTasks {
  /** A watch or a lease. */
  interface Task extends Runnable {
    /** Lets {@link #run} end, and frees what the task has at the members. */
    void close(Deadline deadline);
  }

  private static final int TASKS_MAX = 1_024;

  private final Members members;
  private final Threads threads;
  private final Set<Task> tasks = new LinkedHashSet<>();
  private boolean isClosed;

  KeyTasks(Members members, Threads threads) {
    this.members = members;
    this.threads = threads;
  }

  /** Starts a task, or closes it and fails. */
  void start(String name, Task task) {
    MeridianException refusal;
    synchronized (this) {
      if (!isClosed && tasks.size() < TASKS_MAX) {
        tasks.add(task);
        threads.keepRunning(name, task);
        return;
      }
      String problem = "a client has at most " + TASKS_MAX + " watches and leases: close some, watch a prefix, or share a lease";
      refusal = isClosed ? MeridianException.closed() : MeridianException.invalidSettings(problem, null);
    }
    task.close(Deadline.after(Members.ATTEMPT_MILLIS));
    throw refusal;
  }

  synchronized void remove(Task task) {
    tasks.remove(task);
  }

  synchronized List<KeyFollower> watches() {
    return tasks.stream().filter(KeyFollower.class::isInstance).map(KeyFollower.class::cast).toList();
  }

  void close(long millis) {
    List<Task> open;
    synchronized (this) {
      isClosed = true;
      open = new ArrayList<>(tasks);
    }
    boolean isLate = false;
    for (Task task : open) {
      Deadline deadline = Deadline.after(isLate ? 0 : millis);
      task.close(deadline);
      // Each revocation has its time, but an outage is waited for only once.
      isLate |= deadline.leftMillis() < millis / 2 && members.rotation.silentMillis() > 0;
    }
  }
}
