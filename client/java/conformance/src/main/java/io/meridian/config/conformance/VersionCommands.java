package io.meridian.config.conformance;

import static io.meridian.config.conformance.Adapter.text;

import com.fasterxml.jackson.databind.JsonNode;
import io.meridian.config.Compare;
import io.meridian.config.Compare.Operator;
import io.meridian.config.KeyChanges;
import io.meridian.config.KeyHistory;
import io.meridian.config.KeyLock;
import io.meridian.config.KeyValues;
import io.meridian.config.KeyVersion;
import io.meridian.config.KeyWatch;
import io.meridian.config.Leadership;
import io.meridian.config.Lease;
import io.meridian.config.MeridianException;
import io.meridian.config.Operation;
import io.meridian.config.RevisionException;
import io.meridian.config.Transaction;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/** The commands for versions of keys, watches from a revision, transactions and locks. */
record VersionCommands(KeyValues keys, Map<String, AutoCloseable> opened) {
  private static final Map<String, Operator> OPERATORS =
      Map.of("==", Operator.EQUAL, "!=", Operator.NOT_EQUAL, "<", Operator.LESS, ">", Operator.GREATER);

  Map<String, Object> run(JsonNode command) {
    String id = text(command, "id");
    String key = text(command, "key");
    return switch (text(command, "command")) {
      case "kv_revision" -> Map.of("revision", keys.currentRevision(key));
      case "kv_history" -> {
        KeyHistory history = keys.history(key);
        yield Map.of("versions", history.stream().map(VersionCommands::version).toList(), "compacted", history.compactedRevision());
      }
      case "kv_transaction" -> transact(command);
      case "watch_after" -> {
        long revision = command.path("revision").asLong();
        boolean hasPrevious = command.path("previous").asBoolean();
        KeyValues source = hasPrevious ? keys.withPrevious() : keys;
        KeyWatch watch = command.path("prefix").asBoolean() ? source.watchPrefixAfter(key, revision) : source.watchAfter(key, revision);
        opened.put(id, watch);
        new Thread(() -> follow(id, watch, duration(command.path("sleep")), hasPrevious)).start();
        yield Map.of();
      }
      case "lock" -> lock(id, key, command);
      default -> new RangeCommands(keys, opened).run(command);
    };
  }

  private static Duration duration(JsonNode seconds) {
    return Duration.ofMillis(Math.round(seconds.asDouble() * 1_000));
  }

  private static Map<String, Object> version(KeyVersion version) {
    Map<String, Object> fields = new HashMap<>(Map.of("revision", version.revision()));
    fields.put("entry", version.entry().map(KeyCommands::entry).orElse(null));
    fields.put("unix_ms", version.time().map(Instant::toEpochMilli).orElse(null));
    fields.put("author", version.author().orElse(null));
    return fields;
  }

  private Map<String, Object> transact(JsonNode command) {
    Transaction transaction = keys.transaction();
    command.path("when").forEach(fields -> transaction.when(condition(fields)));
    command.path("then").forEach(fields -> transaction.then(operation(fields)));
    command.path("otherwise").forEach(fields -> transaction.otherwise(operation(fields)));

    Transaction.Result result = transaction.commit();
    Object entries = result.entries().stream().map(found -> found.map(KeyCommands::entry).orElse(null)).toList();
    Object ranges = RangeCommands.shown(command.path(result.succeeded() ? "then" : "otherwise"), result.ranges());
    return Map.of(
        "succeeded", result.succeeded(), "revision", result.revision(), "entries", entries, "deleted", result.deleted(), "ranges", ranges);
  }

  private Compare condition(JsonNode fields) {
    String key = text(fields, "key");
    Operator operator = OPERATORS.get(text(fields, "operator"));
    long expected = fields.path("expected").asLong();
    return switch (text(fields, "type")) {
      case "value" -> Compare.value(key, operator, text(fields, "value"));
      case "version" -> Compare.version(key, operator, expected);
      case "revision" -> Compare.revision(key, operator, expected);
      case "create_revision" -> Compare.createRevision(key, operator, expected);
      default -> held(opened.get(text(fields, "id")));
    };
  }

  private static Compare held(AutoCloseable holder) {
    return holder instanceof Leadership leadership ? leadership.held() : ((KeyLock) holder).held();
  }

  private Operation operation(JsonNode fields) {
    String key = text(fields, "key");
    String value = text(fields, "value");
    return switch (text(fields, "type")) {
      case "put" -> fields.has("lease") ? Operation.put(key, value, (Lease) opened.get(text(fields, "lease"))) : Operation.put(key, value);
      case "delete" -> {
        if (fields.hasNonNull("end")) {
          yield Operation.deleteRange(key, text(fields, "end"));
        }
        yield fields.path("prefix").asBoolean() ? Operation.deletePrefix(key) : Operation.delete(key);
      }
      case "range" -> Operation.range(RangeCommands.query(fields));
      case "count" -> Operation.count(RangeCommands.query(fields));
      default -> Operation.get(key);
    };
  }

  private static void follow(String id, KeyWatch watch, Duration pause, boolean hasPrevious) {
    try {
      for (KeyChanges batch : watch) {
        KeyCommands.write(id, batch.revision(), false, batch.events(), hasPrevious);
        Thread.sleep(pause.toMillis());
      }
    } catch (MeridianException error) {
      Adapter.write(Map.of("event", "ended", "id", id, "code", error.code(), "typed", error instanceof RevisionException));
    } catch (InterruptedException interrupted) {
      throw new IllegalStateException(interrupted);
    }
  }

  private Map<String, Object> lock(String id, String name, JsonNode command) {
    Duration ttl = Duration.ofSeconds(command.path("ttl").asLong(10));
    Optional<KeyLock> taken;
    try {
      taken = command.has("timeout") ? keys.tryLock(name, ttl, duration(command.path("timeout"))) : Optional.of(keys.lock(name, ttl));
    } catch (InterruptedException interrupted) {
      throw new IllegalStateException(interrupted);
    }

    taken.ifPresent(lock -> {
      lock.onLost(() -> Adapter.write(Map.of("event", "lock_lost", "id", id)));
      opened.put(id, lock);
    });
    return Collections.singletonMap("token", taken.map(KeyLock::token).orElse(null));
  }
}
