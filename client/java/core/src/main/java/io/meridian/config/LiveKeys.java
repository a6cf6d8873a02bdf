package io.meridian.config;

import java.util.Optional;
import java.util.function.Consumer;

/**
 * A map of keys that follows all changes. After a failure it continues behind its last revision, so no event is lost or repeated. If that
 * is impossible, it reads all keys again, and callbacks get a batch with {@code reset}.
 *
 * <p>Reading takes no lock and sends no request. During an outage the map keeps its content. Safe for use by several threads.
 */
public final class LiveKeys implements AutoCloseable {
  private final KeyFollower follower;

  LiveKeys(KeyFollower follower) {
    this.follower = follower;
  }

  /**
   * Finds a key.
   *
   * @param key the whole key, with the watched prefix
   */
  public Optional<KeyEntry> get(String key) {
    return snapshot().get(key);
  }

  /** Like {@link #get(String)}. */
  public Optional<KeyEntry> get(byte[] key) {
    return snapshot().get(key);
  }

  /** All keys at one revision. It copies nothing. */
  public KeySnapshot snapshot() {
    return follower.content.snapshot();
  }

  /** The state is {@code CONNECTED} or {@code STALE}. */
  public Status status() {
    return follower.status();
  }

  /**
   * Calls a function with all later changes, in order, on a thread of the client. If more than 10,000 events wait for it, they are replaced
   * by a batch with {@code reset}. To get the first content as well, pass the function to {@link KeyValues#watchPrefix(String, Consumer)}.
   *
   * @param function its exceptions are logged, and the batch is not repeated
   * @return ends the calls
   */
  public Runnable onChange(Consumer<KeyBatch> function) {
    return follower.content.subscribe(function);
  }

  /** Stops following the keys. The content stays. */
  @Override
  public void close() {
    follower.stop();
  }

  @Override
  public String toString() {
    return follower.range.name();
  }
}
