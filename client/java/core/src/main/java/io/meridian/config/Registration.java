package io.meridian.config;

import java.lang.System.Logger.Level;

/** Keeps a key present with a lease. After the loss of the lease, it takes a new one and writes the key again. */
public final class Registration implements AutoCloseable {
  private final class Task implements KeyTasks.Task {
    @Override
    public void run() {
      while (lease().keep() && registerAgain()) {
        Log.write(Level.INFO, key.name() + " is registered again");
      }
    }

    @Override
    public void close(Deadline deadline) {
      LeaseKeeper last;
      synchronized (Registration.this) {
        isClosed = true;
        last = lease;
        Registration.this.notifyAll();
      }
      client.keyTasks().remove(this);
      last.close(deadline);
    }
  }

  private static final long CLOSE_MILLIS = 5_000;
  private static final long PAUSE_AFTER_PERMANENT_ERROR = 5_000;

  private final MeridianClient client;
  private final KeyRange key;
  private final byte[] value;
  private final long seconds;
  private final Task task = new Task();

  /** The lease with which the key was written last. Guarded by this object, like the next one. */
  private LeaseKeeper lease;

  private boolean isClosed;

  private Registration(MeridianClient client, KeyRange key, byte[] value, long seconds) {
    this.client = client;
    this.key = key;
    this.value = value;
    this.seconds = seconds;
  }

  static Registration open(MeridianClient client, KeyRange key, byte[] value, long seconds) {
    Registration registration = new Registration(client, key, value, seconds);
    registration.register();
    client.keyTasks().start("meridian-registration", registration.task);
    return registration;
  }

  private void register() {
    LeaseKeeper taken = LeaseKeeper.grant(client, seconds);
    boolean isUsed = false;
    try {
      if (!isClosed()) {
        new KeyWrites(client.members()).put(key, value, taken.id);
        isUsed = use(taken);
      }
    } finally {
      if (!isUsed) {
        taken.close(Deadline.after(Members.ATTEMPT_MILLIS));
      }
    }
  }

  private synchronized boolean use(LeaseKeeper taken) {
    lease = isClosed ? lease : taken;
    return !isClosed;
  }

  /** Returns false when the registration is closed. */
  private boolean registerAgain() {
    boolean isLogged = false;
    for (int failures = 0; !isClosed(); failures++) {
      try {
        register();
        break;
      } catch (MeridianException error) {
        if (!isLogged && !isClosed()) {
          isLogged = true;
          Log.write(Level.WARNING, key.name() + " cannot be registered again yet: " + error.getMessage());
        }
        pause(
            error.isLasting() ? PAUSE_AFTER_PERMANENT_ERROR : Members.pauseMillis(failures) + client.members().rotation.requestedPauseMillis());
      }
    }
    return !isClosed();
  }

  private synchronized void pause(long millis) {
    Thread.interrupted();
    Deadline.after(millis).await(this, () -> isClosed);
  }

  private synchronized LeaseKeeper lease() {
    return lease;
  }

  private synchronized boolean isClosed() {
    return isClosed;
  }

  /** Whether the key was written with a lease that is neither lost nor closed. */
  public boolean isRegistered() {
    return !isClosed() && !lease().isLost();
  }

  /** Removes the key. If no member answers, it disappears after its time to live. */
  @Override
  public void close() {
    task.close(Deadline.after(CLOSE_MILLIS));
  }

  @Override
  public String toString() {
    return "registration of the " + key.name();
  }
}
