package io.meridian.config;

import io.meridian.config.rules.Values;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** Logs the first problem of each flag and attribute. A caller that gets its default sees no error, so they would go unnoticed. */
final class Mistakes {
  private record Subject(String kind, String name) {}

  private static final int WARNINGS_MAX = 100;

  private final Document document;
  private final Set<Subject> warned = ConcurrentHashMap.newKeySet();

  Mistakes(Document document) {
    this.document = document;
  }

  /** The rules of a flag that members evaluate are unknown, so only a misspelt or unusable key counts there. */
  void checkKey(String name, Definitions.Prepared flag, Map<String, ?> context) {
    boolean isMeant =
        flag.readsKey() || flag.otherwise() == null && (context.get(Values.TARGETING_KEY) != null || context.get("targeting_key") != null);
    if (isMeant && Values.keyText(context.get(Values.TARGETING_KEY)) == null) {
      ofFlag(name, "the context identifies no user; set `targetingKey`, in this spelling, to a text or an integer");
    }
  }

  void ofFlag(String name, String problem) {
    warn(new Subject("flag", name), problem);
  }

  void ofAttribute(String path, String problem) {
    warn(new Subject("attribute", path), problem);
  }

  private void warn(Subject subject, String problem) {
    if (!warned.contains(subject) && warned.size() < WARNINGS_MAX && warned.add(subject)) {
      Log.write(Level.WARNING, document + ": " + subject.kind() + " " + subject.name() + ": " + problem);
    }
  }
}
