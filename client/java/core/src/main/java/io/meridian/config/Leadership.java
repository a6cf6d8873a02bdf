package io.meridian.config;

/**
 * The leadership of a {@link KeyElection}, until it is resigned or lost. A leader that was paused
 * can act before it notices a loss, so guard its writes with {@link #held}. Safe for use by several
 * threads.
 */
public final class Leadership implements AutoCloseable {
  private final KeyLock lock;

  Leadership(KeyLock lock) {
    this.lock = lock;
  }

  /**
   * Replaces the leader's value without a new election.
   *
   * @throws MeridianException with the code {@link MeridianException#LEASE_LOST} if the leadership has ended
   */
  public void proclaim(String value) {
    proclaim(KeyValues.bytes(value));
  }

  /** Like {@link #proclaim(String)}. */
  public void proclaim(byte[] value) {
    if (!lock.replaceValue(value)) {
      throw new MeridianException(MeridianException.LEASE_LOST, "the " + this + " has ended", "campaign again", 0, null);
    }
  }

  /** The fencing token: a revision that is higher than that of each earlier leader. */
  public long token() {
    return lock.token();
  }

  /** The condition for a transaction that must only succeed during this leadership. */
  public Compare held() {
    return lock.held();
  }

  /** Like {@link KeyLock#isLost}. */
  public boolean isLost() {
    return lock.isLost();
  }

  /** Like {@link KeyLock#onLost}. */
  public void onLost(Runnable function) {
    lock.onLost(function);
  }

  /** Lets the next candidate lead. If no member answers, the leadership expires. */
  public void resign() {
    lock.close();
  }

  /** The same as {@link #resign}. */
  @Override
  public void close() {
    resign();
  }

  @Override
  public String toString() {
    return "leadership with the " + lock;
  }
}
