package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.List;

/**
 * Hands the batches of a {@link KeyWatch} to the program. The stream is not read while one waits, so a slow program falls behind in the
 * member's history, instead of filling its own memory.
 */
final class ChangeQueue extends KeyStream {
  /** Short, because the revision that a program has saved must also outlast the time until its next start. */
  private static final long PROGRESS_MILLIS = 5_000;

  private final KeyTasks tasks;

  /** Used by the thread of the stream only, like the next one. */
  private long revision;

  private boolean hasTrouble;

  /** Guarded by this object, like the next two. Null if no batch waits. */
  private KeyChanges waiting;

  private MeridianException failure;
  private boolean isClosed;

  private ChangeQueue(MeridianClient client, KeyRange range, long after, boolean hasPrevious) {
    super(client.members(), range, PROGRESS_MILLIS, hasPrevious);
    tasks = client.keyTasks();
    revision = after;
  }

  static KeyWatch open(MeridianClient client, KeyRange range, long after, boolean hasPrevious) {
    ChangeQueue queue = new ChangeQueue(client, range, after, hasPrevious);
    queue.tasks.start("meridian-watch", queue);
    return new KeyWatch(queue);
  }

  /** Returns null after the deadline or {@link #close}, and throws the error that has ended the watch. */
  synchronized KeyChanges take(Deadline deadline) throws InterruptedException {
    for (long left = deadline.leftMillis(); waiting == null && !isClosed && left > 0; left = deadline.leftMillis()) {
      wait(left);
    }

    KeyChanges taken = waiting;
    if (taken == null && failure != null) {
      throw failure.again();
    }
    waiting = null;
    notifyAll();
    return taken;
  }

  @Override
  long revision() {
    return revision;
  }

  @Override
  synchronized void changed(List<KeyEvent> events, long reached) {
    // If the thread was interrupted, the next stream repeats these events.
    if (!Deadline.after(Long.MAX_VALUE).await(this, () -> waiting == null || isClosed) || isClosed) {
      throw new Restart();
    }
    waiting = new KeyChanges(reached, events);
    revision = reached;
    notifyAll();
  }

  @Override
  void connected() {
    if (hasTrouble) {
      Log.write(Level.INFO, range.name() + ": followed again");
    }
    hasTrouble = false;
  }

  @Override
  RuntimeException interrupted(RevisionException why) {
    end(why);
    return new Restart();
  }

  @Override
  void lost(MeridianException why) {
    if (why.isLasting()) {
      end(why);
    } else if (!hasTrouble) {
      hasTrouble = true;
      Log.write(Level.WARNING, range.name() + ": cannot be followed now: " + why.getMessage());
    }
  }

  @Override
  synchronized boolean isOver() {
    return isClosed;
  }

  @Override
  public void close(Deadline deadline) {
    end(null);
  }

  /** A batch that waits comes before an error, but is dropped if there is none. */
  private void end(MeridianException why) {
    synchronized (this) {
      failure = isClosed ? failure : why;
      waiting = why == null ? null : waiting;
      isClosed = true;
      restart();
    }
    tasks.remove(this);
  }
}
