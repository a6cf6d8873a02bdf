package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;

/** Keeps the keys of a live map in a cache file, as a document with the entries of etcd's gateway. */
final class KeyCache {
  /** A map is stored as a whole, so changes are collected: longer for a large one. */
  private static final long PAUSE_MILLIS = 200;

  private final MeridianClient client;
  private final String name;
  private final OwnFile file;
  private final Supplier<KeySnapshot> current;
  private volatile String problem;

  /** Guarded by this object. */
  private boolean isChanged;

  KeyCache(MeridianClient client, KeyRange range, Path folder, Supplier<KeySnapshot> current) {
    this.client = client;
    this.current = current;
    name = range.name();
    file = new OwnFile(client.members(), folder, List.of("$keys", KeyRange.encoded(range.first()), KeyRange.encoded(range.end()), ""));
  }

  /** Why the file cannot be used; otherwise null. */
  String problem() {
    return problem;
  }

  /** Returns the stored keys, or nothing if there are none that can be used. */
  Optional<KeySnapshot> load() {
    try {
      if (file.exists()) {
        Content content = file.read();
        KeyTree tree = null;
        for (String entry : Json.items(Json.members(content.json()).get("kvs"))) {
          tree = KeyTree.put(tree, KeyEntry.of(entry));
        }
        return Optional.of(new KeySnapshot(tree, content.revision()));
      }
    } catch (IOException error) {
      setProblem(String.valueOf(error.getMessage()));
    } catch (IllegalArgumentException invalid) {
      setProblem(file.folder() + ": the file does not contain keys");
    }
    return Optional.empty();
  }

  /** Lets the file follow a change. */
  synchronized void update() {
    if (!isChanged) {
      isChanged = true;
      client.timers().after(PAUSE_MILLIS + current.get().size() / 10, this::flush);
    }
  }

  /** Hands a waiting change to the writer. */
  synchronized void flush() {
    if (isChanged) {
      isChanged = false;
      KeySnapshot snapshot = current.get();
      client.cache().write(file, () -> content(snapshot), this::setProblem);
    }
  }

  private static Content content(KeySnapshot snapshot) {
    String json = Json.write(Map.of("kvs", snapshot.stream().map(KeyEntry::json).toList()));
    return new Content(json, snapshot.revision(), snapshot.revision(), "", false, List.of(), "");
  }

  private void setProblem(String why) {
    if (why != null && problem == null) {
      Log.write(Level.WARNING, name + ": the cache cannot be used: " + why);
    }
    problem = why;
  }
}
