package io.meridian.config;

import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;

/** The current snapshot of a live map, and the batches that wait for its callbacks. */
final class KeyContent {
  /**
   * A batch. The events of a reset are found when it is delivered, because they depend on what each callback has seen.
   *
   * @param number rises with each batch; revisions can fall
   */
  private record Waiting(long number, KeyBatch batch) {
    int weight() {
      return Math.max(1, batch.events().size());
    }
  }

  private static final class Subscriber {
    final Consumer<KeyBatch> function;

    /** The last batch before the subscription. */
    final long after;

    /** Used by the lane only. */
    KeySnapshot seen;

    Subscriber(Consumer<KeyBatch> function, long after, KeySnapshot seen) {
      this.function = function;
      this.after = after;
      this.seen = seen;
    }
  }

  static final int EVENTS_MAX = 10_000;

  private final String name;
  private final Callbacks callbacks;
  private final Lane lane;
  private final List<Subscriber> subscribers = new CopyOnWriteArrayList<>();
  private volatile KeySnapshot snapshot = KeySnapshot.EMPTY;

  /** Guarded by this object, like the next two. */
  private final Deque<Waiting> waiting = new ArrayDeque<>();

  private long waitingEvents;
  private long number;

  KeyContent(String name, Callbacks callbacks) {
    this.name = name;
    this.callbacks = callbacks;
    lane = callbacks.lane(this::deliverNext);
  }

  KeySnapshot snapshot() {
    return snapshot;
  }

  synchronized Runnable subscribe(Consumer<KeyBatch> function) {
    Subscriber added = new Subscriber(function, number, snapshot);
    subscribers.add(added);
    return () -> subscribers.remove(added);
  }

  /** Replaces the snapshot by the result of events. There may be none. */
  synchronized void apply(KeySnapshot after, List<KeyEvent> events) {
    snapshot = after;
    if (events.isEmpty()) {
      return;
    }
    if (waiting.isEmpty() || waitingEvents + events.size() <= EVENTS_MAX) {
      add(new KeyBatch(snapshot, events, false, ""));
      return;
    }
    // A callback that hangs gets one line, not one for each overflow.
    if (!waiting.peek().batch().reason().equals(ResetReason.OVERFLOW)) {
      Log.write(Level.WARNING, name + ": more than " + EVENTS_MAX + " events wait for a callback, which gets their result as a reset");
    }
    waiting.clear();
    waitingEvents = 0;
    reset(snapshot, ResetReason.OVERFLOW);
  }

  synchronized void reset(KeySnapshot other, String reason) {
    snapshot = other;
    // Each reset keeps a whole map in memory.
    if (!waiting.isEmpty() && waiting.peekLast().batch().reset()) {
      waitingEvents -= waiting.removeLast().weight();
    }
    add(new KeyBatch(other, List.of(), true, reason));
  }

  private void add(KeyBatch batch) {
    if (!subscribers.isEmpty()) {
      Waiting added = new Waiting(++number, batch);
      waiting.add(added);
      waitingEvents += added.weight();
      lane.request();
    }
  }

  private void deliverNext() {
    Waiting next;
    synchronized (this) {
      next = waiting.poll();
      if (next == null) {
        return;
      }
      waitingEvents -= next.weight();
      if (!waiting.isEmpty()) {
        lane.request();
      }
    }
    KeySnapshot after = next.batch().snapshot();
    for (Subscriber subscriber : subscribers) {
      if (subscriber.after < next.number()) {
        KeyBatch batch =
            next.batch().reset() ? new KeyBatch(after, after.changesSince(subscriber.seen), true, next.batch().reason()) : next.batch();
        subscriber.seen = after;
        callbacks.call(name, () -> subscriber.function.accept(batch));
      }
    }
  }

  /** Ends the calls. */
  synchronized void close() {
    subscribers.clear();
    waiting.clear();
  }
}
