package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.ToLongFunction;
import java.util.stream.Collectors;

/**
 * States in the cache: copies of the documents that a program had at the same time ({@code docs/formats.md}), by their keys.
 *
 * <p>The files of single documents are replaced one by one, and by different programs, so together they can be a state that has never
 * existed. A client cannot know which documents a program will open next. So after each start from the cache, all values that no member
 * has sent get their contents from the newest state that has most of them.
 */
final class CacheStates {
  private static final int STATES_MAX = 64;

  private final MeridianClient client;

  /** The last state of each folder. Like the next one, only used by the cache's writer. */
  private final Map<Path, Map<String, Content>> written = new HashMap<>();

  private boolean hasWarned;

  /** The states of the values that are from the cache. Guarded by this object. */
  private final Map<Path, Map<String, Content>> fitted = new HashMap<>();

  CacheStates(MeridianClient client) {
    this.client = client;
  }

  /** Starts to write the values that are current and committed. */
  void keep() {
    byFolder().forEach((folder, followers) -> client.whileShown(() -> keep(folder, followers)));
  }

  private void keep(Path folder, List<Follower<?>> followers) {
    Map<Follower<?>, Content> current = new HashMap<>();
    followers.forEach(follower -> follower.committed().ifPresent(content -> current.put(follower, content)));
    if (current.size() > 1) {
      client.cache().add(folder, () -> write(followers.get(0).file(), current));
    }
  }

  /** Gives the values that are from the disk the contents of one state. */
  synchronized void fit() {
    List<Follower<?>> changed = new ArrayList<>();
    for (List<Follower<?>> followers : byFolder().values()) {
      followers.removeIf(follower -> !follower.isFromDisk());
      Map<String, Content> state = fittingState(followers);
      for (Follower<?> follower : followers) {
        if (state.containsKey(follower.stateKey()) && follower.acceptCached(state.get(follower.stateKey()))) {
          changed.add(follower);
        }
      }
    }
    client.show(changed);
    changed.forEach(Follower::notifyCallbacks);
  }

  /** Removes a file, and takes its document out of all states. The others still belong together. */
  static void remove(OwnFile document) throws IOException {
    document.remove();
    for (OwnFile file : document.states()) {
      Map<String, Content> state = new HashMap<>(read(file));
      if (state.remove(document.stateKey()) != null && (state.size() < 2 || !replace(file, state))) {
        file.remove();
      }
    }
  }

  /** False if the write fails, as on a full disk. */
  private static boolean replace(OwnFile file, Map<String, Content> state) {
    try {
      file.write(encode(state));
      return true;
    } catch (IOException failed) {
      return false;
    }
  }

  private Map<Path, List<Follower<?>>> byFolder() {
    Map<Path, List<Follower<?>>> folders = new HashMap<>();
    for (Follower<?> follower : client.feeds().followers()) {
      if (follower.file() != null) {
        folders.computeIfAbsent(follower.file().folder(), any -> new ArrayList<>()).add(follower);
      }
    }
    return folders;
  }

  /** The newest of the states that have most of these documents; empty if none has two. */
  private Map<String, Content> fittingState(List<Follower<?>> followers) {
    Set<String> keys = followers.stream().map(Follower::stateKey).collect(Collectors.toSet());
    if (keys.size() < 2) {
      return Map.of();
    }
    OwnFile beside = followers.get(0).file();
    Map<String, Content> state = fitted.getOrDefault(beside.folder(), Map.of());
    if (!state.keySet().containsAll(keys)) {
      ToLongFunction<Map<String, Content>> count = found -> keys.stream().filter(found::containsKey).count();
      state =
          beside.states().stream()
              .map(CacheStates::read)
              .filter(found -> count.applyAsLong(found) > 1)
              .max(Comparator.comparingLong(count).thenComparingLong(CacheStates::readRevision))
              .orElse(Map.of());
      fitted.put(beside.folder(), state);
    }
    if (!state.keySet().containsAll(keys)) {
      Log.write(Level.WARNING, "no program has cached all these documents together; they may not fit");
    }
    return state;
  }

  private void write(OwnFile beside, Map<Follower<?>, Content> current) {
    // A document may have been deleted meanwhile.
    Map<String, Content> state = new HashMap<>();
    current.forEach((follower, content) -> follower.committed().ifPresent(any -> state.put(follower.stateKey(), content)));
    Map<String, Content> before = written.getOrDefault(beside.folder(), Map.of());
    if (state.size() < 2 || state.equals(before)) {
      return;
    }

    try {
      beside.ofState(id(state)).write(encode(state));
      written.put(beside.folder(), state);
      // A state with other documents stays: the next start may need those, too.
      if (!before.isEmpty() && before.size() < state.size() && state.keySet().containsAll(before.keySet())) {
        beside.ofState(id(before)).remove();
      }
      removeOldest(beside.statePaths());
    } catch (IOException error) {
      if (!hasWarned) {
        Log.write(Level.WARNING, "the documents are not cached together: " + error);
      }
      hasWarned = true;
    }
  }

  private static void removeOldest(List<Path> paths) throws IOException {
    Map<Path, Long> times = paths.stream().collect(Collectors.toMap(path -> path, path -> path.toFile().lastModified()));
    for (Path path : paths.stream().sorted(Collections.reverseOrder(Comparator.comparing(times::get))).skip(STATES_MAX).toList()) {
      Files.deleteIfExists(path);
    }
  }

  private static String id(Map<String, Content> state) {
    return Tenancy.hash(String.join(",", new TreeSet<>(state.keySet())));
  }

  private static long readRevision(Map<String, Content> state) {
    return state.values().stream().mapToLong(Content::readRevision).max().orElse(0);
  }

  private static Content encode(Map<String, Content> state) {
    Map<String, Object> stored = new TreeMap<>();
    state.forEach(
        (key, one) ->
            stored.put(
                key, Map.of("text", one.json(), "revision", one.revision(), "read_revision", one.readRevision(), "binary", one.binary())));
    return new Content(Json.write(stored), readRevision(state), readRevision(state), "", false, List.of(), "");
  }

  /** Empty if the file is missing or cannot be used. */
  private static Map<String, Content> read(OwnFile file) {
    try {
      Map<String, Content> state = new HashMap<>();
      Json.members(file.read().json()).forEach((key, document) -> state.put(key, decode(Json.members(document))));
      return state;
    } catch (IOException | IllegalArgumentException unusable) {
      return Map.of();
    }
  }

  private static Content decode(Map<String, String> fields) {
    List<String> binary = Json.items(fields.get("binary")).stream().map(Json::text).toList();
    String json = Json.compact(Json.text(fields.get("text")));
    return new Content(json, Json.number(fields.get("revision")), Json.number(fields.get("read_revision")), "", false, binary, "");
  }
}
