package io.meridian.config;

import java.time.Duration;
import java.util.Iterator;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/**
 * The changes of keys after a revision, without a copy of the keys. No change is lost or repeated, and outages only delay them.
 *
 * <p>Taking a batch throws a {@link RevisionException} if changes are not available any more, and the member's error if that refuses the
 * watch. Any thread may close it.
 */
public final class KeyWatch implements Iterable<KeyChanges>, AutoCloseable {
  private final ChangeQueue queue;

  KeyWatch(ChangeQueue queue) {
    this.queue = queue;
  }

  /**
   * Waits for each further batch, until the watch or its client is closed. If the thread is interrupted, the iterator throws {@link
   * MeridianException#INTERRUPTED}.
   */
  @Override
  public Iterator<KeyChanges> iterator() {
    return Stream.generate(this::take).takeWhile(Objects::nonNull).iterator();
  }

  /** Waits for the next batch; empty after the timeout. A closed watch throws {@link MeridianException#CLOSED}. */
  public Optional<KeyChanges> poll(Duration timeout) throws InterruptedException {
    KeyChanges taken = queue.take(Deadline.after(TimeUnit.MILLISECONDS.convert(timeout)));
    if (taken == null && queue.isOver()) {
      // The watch may have failed just now, after a last batch.
      taken = queue.take(Deadline.after(0));
      if (taken == null) {
        throw new MeridianException(MeridianException.CLOSED, "the watch is closed");
      }
    }
    return Optional.ofNullable(taken);
  }

  private KeyChanges take() {
    try {
      return queue.take(Deadline.after(Long.MAX_VALUE));
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      throw new MeridianException(MeridianException.INTERRUPTED, "the wait for changes of " + this + " was interrupted", interrupted);
    }
  }

  /** Ends the watch and its iteration. */
  @Override
  public void close() {
    queue.close(Deadline.after(0));
  }

  @Override
  public String toString() {
    return queue.range.name();
  }
}
