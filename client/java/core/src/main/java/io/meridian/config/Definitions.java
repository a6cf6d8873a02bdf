package io.meridian.config;

import io.meridian.config.rules.Interpreter;
import io.meridian.config.rules.Values;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * The flags of an application at one revision, as members send them. Each flag is prepared at its first evaluation.
 *
 * <pre>
 *   {"flagd":  {"flags": {..}, "$evaluators": {..}, "metadata": {..}},    flagd's definitions
 *    "extended": {"new": {..}},                                           more flags; "remote" names them for earlier clients
 *    "needs":  {"basket": {"attributes": ["plan"]}},                      what the rules of each flag read
 *    "disabled": ["pay"],                                                 flags that are killed or disabled
 *    "remote": ["beta"]}                                                  flags that only members evaluate exactly
 * </pre>
 */
final class Definitions {
  /**
   * A flag.
   *
   * @param otherwise the result if no rule applies; null if a member has to evaluate the flag
   * @param rules null for a constant
   * @param attributes those that the result depends on; null if unknown
   * @param readsKey whether the targeting key is one of them
   */
  record Prepared(Outcome otherwise, Interpreter rules, Map<String, Outcome> variants, Set<String> attributes, boolean readsKey) {
    static final Prepared REMOTE = new Prepared(null, null, Map.of(), null);

    Prepared(Outcome otherwise, Interpreter rules, Map<String, Outcome> variants, Set<String> attributes) {
      this(otherwise, rules, variants, attributes, attributes != null && attributes.contains(Values.TARGETING_KEY));
    }

    /** Returns null if a member has to be asked. */
    Outcome evaluate(Map<String, ?> context) {
      if (rules == null) {
        return otherwise;
      }
      try {
        String variant = rules.variant(name -> Contexts.attribute(context, name));
        return variant == null ? otherwise : variants.get(variant);
      } catch (RuntimeException inexact) {
        return null;
      }
    }
  }

  /** A possible result of a flag, with the number of evaluations that had it. */
  record Outcome(Flag flag, FlagUsage.Counter counter) {}

  /** The default of the live value. */
  static final Definitions NONE = new Definitions(Map.of(), null, null);

  private final Map<String, String> flagd;
  private final Map<String, String> flags;
  private final Map<String, String> needs;
  private final Set<String> remote;

  /** For flagd, those with an {@code off} variant are constants. */
  private final Set<String> disabled;

  /** {@link FakeMember} answers every evaluation, so that a test sees its changes at once. */
  private final boolean areAllRemote;

  private final FlagUsage usage;

  private final Function<Object, Interpreter> compiler;

  private final Map<String, Prepared> prepared = new ConcurrentHashMap<>();

  private Definitions(Map<String, String> fields, FlagUsage usage, BiConsumer<String, String> warn) {
    this.usage = usage;
    flagd = Json.membersOrNone(fields.get("flagd"));
    flags = new HashMap<>(Json.membersOrNone(flagd.get("flags")));
    flags.putAll(Json.membersOrNone(fields.get("extended")));
    needs = Json.membersOrNone(fields.get("needs"));
    areAllRemote = "true".equals(fields.get("remote"));
    remote = new HashSet<>(areAllRemote ? Set.of() : texts(fields.get("remote")));
    remote.removeIf(flags::containsKey);
    disabled = texts(fields.get("disabled"));
    Map<String, String> shared = Json.membersOrNone(flagd.get("$evaluators"));
    compiler = Interpreter.compiler(name -> Json.tree(shared.get(name)), warn);
  }

  static Definitions parse(byte[] json, FlagUsage usage, Mistakes mistakes) throws InvalidDocumentException {
    Map<String, String> fields = Json.members(new String(json, StandardCharsets.UTF_8));
    if (!fields.getOrDefault("flagd", "").startsWith("{")) {
      throw new InvalidDocumentException(Json.text(fields.get("invalid")), "the definitions of the flags are invalid");
    }
    return new Definitions(fields, usage, mistakes::ofAttribute);
  }

  private static Set<String> texts(String list) {
    return Json.items(list).stream().map(Json::text).collect(Collectors.toSet());
  }

  /** The flags whose rules the program has. */
  Set<String> localNames() {
    return flags.keySet();
  }

  /** Whether there can be others. */
  boolean hasRemoteFlags() {
    return this == NONE || areAllRemote || !remote.isEmpty();
  }

  /** Returns null if there is no such flag. */
  Prepared find(String name) {
    Prepared found = prepared.get(name);
    if (found != null) {
      return found;
    } else if (!flags.containsKey(name)) {
      return areAllRemote || remote.contains(name) ? Prepared.REMOTE : null;
    }
    synchronized (this) {
      return prepared.computeIfAbsent(name, this::prepare);
    }
  }

  private Prepared prepare(String name) {
    Map<String, String> flag = Json.membersOrNone(flags.get(name));
    String listed = Json.membersOrNone(needs.get(name)).get("attributes");
    Set<String> attributes = listed == null ? null : texts(listed);
    boolean hasRules = !Json.membersOrNone(flag.get("targeting")).isEmpty();
    try {
      Map<String, Object> metadata = metadata(flag);
      Map<String, String> values = Json.membersOrNone(flag.get("variants"));
      String chosen = Json.text(flag.get("defaultVariant"));
      if (Json.text(flag.get("state")).equals("DISABLED")) {
        return new Prepared(outcome(name, null, "", "DISABLED", metadata), null, Map.of(), attributes);
      }
      String reason = disabled.contains(name) ? "DISABLED" : hasRules || chosen.isEmpty() ? "DEFAULT" : "STATIC";
      Outcome otherwise = outcome(name, values.get(chosen), chosen, reason, metadata);
      if (!hasRules) {
        return new Prepared(otherwise, null, Map.of(), attributes);
      }
      Map<String, Outcome> variants = new HashMap<>();
      values.forEach((variant, value) -> variants.put(variant, outcome(name, value, variant, "TARGETING_MATCH", metadata)));
      return new Prepared(otherwise, compiler.apply(Json.tree(flag.get("targeting"))), variants, attributes);
    } catch (RuntimeException unsupported) {
      // For example an operator of a later version.
      return new Prepared(null, null, Map.of(), attributes);
    }
  }

  private Outcome outcome(String name, String value, String variant, String reason, Map<String, Object> metadata) {
    return new Outcome(new Flag(value == null ? null : Json.tree(value), variant, reason, metadata), usage.counter(name, variant));
  }

  private Map<String, Object> metadata(Map<String, String> flag) {
    Map<String, Object> found = new LinkedHashMap<>();
    for (Map<String, String> owner : List.of(flagd, flag)) {
      Json.membersOrNone(owner.get("metadata")).forEach((name, value) -> found.put(name, Json.tree(value)));
    }
    return Collections.unmodifiableMap(found);
  }

  /** The flags whose results may differ from those of other definitions. */
  Set<String> changedSince(Definitions before) {
    boolean isAnyShared = List.of("$evaluators", "metadata").stream().anyMatch(name -> !same(flagd, before.flagd, name));
    Set<String> changed = new TreeSet<>(flags.keySet());
    changed.addAll(before.flags.keySet());
    changed.removeIf(name -> !isAnyShared && same(flags, before.flags, name) && disabled.contains(name) == before.disabled.contains(name));
    changed.addAll(remote);
    changed.addAll(before.remote);
    return changed;
  }

  private static boolean same(Map<String, String> one, Map<String, String> other, String name) {
    return one.getOrDefault(name, "").equals(other.getOrDefault(name, ""));
  }
}
