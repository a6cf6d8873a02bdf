package io.meridian.config;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** The watched keys at one revision, in the order of their bytes. Immutable. */
public final class KeySnapshot implements Iterable<KeyEntry> {
  static final KeySnapshot EMPTY = new KeySnapshot(null, 0);

  private final KeyTree tree;
  private final long revision;

  KeySnapshot(KeyTree tree, long revision) {
    this.tree = tree;
    this.revision = revision;
  }

  /** The snapshot has all changes up to this revision, and no later one. */
  public long revision() {
    return revision;
  }

  /** The number of keys. */
  public int size() {
    return KeyTree.size(tree);
  }

  /**
   * Finds a key.
   *
   * @param key the whole key, with the watched prefix
   */
  public Optional<KeyEntry> get(String key) {
    return get(KeyText.encode(key));
  }

  /**
   * Finds a key.
   *
   * @param key the whole key, with the watched prefix
   */
  public Optional<KeyEntry> get(byte[] key) {
    return Optional.ofNullable(KeyTree.get(tree, key));
  }

  @Override
  public Iterator<KeyEntry> iterator() {
    return KeyTree.iterator(tree);
  }

  /** The entries. */
  public Stream<KeyEntry> stream() {
    return StreamSupport.stream(spliterator(), false);
  }

  /** A copy with all keys and values as UTF-8. */
  public Map<String, String> toMap() {
    Map<String, String> found = new LinkedHashMap<>();
    forEach(entry -> found.put(entry.key(), entry.text()));
    return found;
  }

  KeySnapshot after(List<KeyEvent> events, long otherRevision) {
    KeyTree changed = tree;
    for (KeyEvent event : events) {
      changed = event.type() == KeyEvent.Type.PUT ? KeyTree.put(changed, event.entry()) : KeyTree.remove(changed, event.entry().rawKey);
    }
    return new KeySnapshot(changed, otherRevision);
  }

  /** Adds the previous entries to the events that follow this snapshot. */
  List<KeyEvent> withPrevious(List<KeyEvent> events) {
    Map<ByteBuffer, KeyEvent> latest = new HashMap<>();
    List<KeyEvent> complete = new ArrayList<>();
    for (KeyEvent event : events) {
      KeyEvent earlier = latest.put(ByteBuffer.wrap(event.entry().rawKey), event);
      if (earlier == null) {
        complete.add(event.withPrevious(KeyTree.get(tree, event.entry().rawKey)));
      } else {
        complete.add(earlier.type() == KeyEvent.Type.PUT ? event.withPrevious(earlier.entry()) : event);
      }
    }
    return Collections.unmodifiableList(complete);
  }

  /** The events that lead from another snapshot to this one. */
  List<KeyEvent> changesSince(KeySnapshot before) {
    List<KeyEvent> events = new ArrayList<>();
    for (KeyEntry entry : before) {
      if (KeyTree.get(tree, entry.rawKey) == null) {
        events.add(KeyEvent.deletion(entry.rawKey, revision).withPrevious(entry));
      }
    }
    for (KeyEntry entry : this) {
      KeyEntry previous = KeyTree.get(before.tree, entry.rawKey);
      if (!entry.equals(previous)) {
        events.add(new KeyEvent(KeyEvent.Type.PUT, entry).withPrevious(previous));
      }
    }
    events.sort((one, other) -> Arrays.compareUnsigned(one.entry().rawKey, other.entry().rawKey));
    return Collections.unmodifiableList(events);
  }

  /** Omits the values. */
  @Override
  public String toString() {
    return size() + " keys at revision " + revision;
  }
}
