package io.meridian.config;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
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
    return get(key.getBytes(StandardCharsets.UTF_8));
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

  /** The events that lead from another snapshot to this one. */
  List<KeyEvent> changesSince(KeySnapshot before) {
    List<KeyEvent> events = new ArrayList<>();
    for (KeyEntry entry : before) {
      if (KeyTree.get(tree, entry.rawKey) == null) {
        events.add(KeyEvent.deletion(entry.rawKey, revision));
      }
    }
    for (KeyEntry entry : this) {
      if (!entry.equals(KeyTree.get(before.tree, entry.rawKey))) {
        events.add(new KeyEvent(KeyEvent.Type.PUT, entry));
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
