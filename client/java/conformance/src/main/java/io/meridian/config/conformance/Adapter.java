package io.meridian.config.conformance;

import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.json.JsonMapper;
import dev.openfeature.sdk.Client;
import io.meridian.config.ConfigScope;
import io.meridian.config.Live;
import io.meridian.config.MeridianClient;
import io.meridian.config.MeridianException;
import io.meridian.config.Parser;
import io.meridian.config.Secret;
import io.meridian.config.Status;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.logging.ConsoleHandler;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;

/** Drives the Java client for client/conformance, whose README describes the commands. */
public final class Adapter {
  record Limits(@JsonProperty("max_items") long maxItems, List<String> countries) {
    Limits {
      countries = countries == null ? List.of() : List.copyOf(countries);
      if (maxItems > 1_000) {
        throw new IllegalArgumentException("max_items is " + maxItems + ", more than 1000");
      }
    }
  }

  record Numbers(long large, double ratio, double zero, double exponent) {}

  record Credentials(String user, String password) {}

  /** What callbacks do after they have written their line. */
  private record Behaviour(long sleepMillis, boolean fails) {}

  static final ObjectMapper JSON =
      JsonMapper.builder()
          .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
          .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
          .enable(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES)
          .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
          .build();

  private static final PrintStream OUTPUT = new PrintStream(System.out, false, StandardCharsets.UTF_8);

  /** Kept, because the runtime forgets loggers that nobody uses. */
  private static final Logger LOGGER = Logger.getLogger("meridian");

  private final MeridianClient client = MeridianClient.connect();
  private final Map<String, AutoCloseable> opened = new ConcurrentHashMap<>();
  private final KeyCommands keys = new KeyCommands(client.kv(), opened, id -> misbehave(id, "keys"));
  private final FlagCommands flags = new FlagCommands(client);

  /** By the id of a value; the empty one applies to all others. */
  private final Map<String, Behaviour> behaviours = new ConcurrentHashMap<>(Map.of("", new Behaviour(0, false)));

  private Adapter() {}

  /** Answers each line of the standard input. */
  public static void main(String[] arguments) throws Exception {
    listenToLog();
    Adapter adapter = new Adapter();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      JsonNode command = JSON.readTree(line);
      if (text(command, "command").equals("exit")) {
        end(text(command, "how"));
        return;
      }
      Map<String, Object> answer = new LinkedHashMap<>();
      try {
        answer.putAll(adapter.run(command));
      } catch (MeridianException error) {
        answer.put("code", error.code());
        answer.put("message", error.getMessage());
      }
      answer.put("n", command.get("n").longValue());
      write(answer);
    }
    adapter.client.close();
  }

  private static void end(String how) {
    if (how.equals("crash")) {
      throw new IllegalStateException("the program crashes");
    } else if (!how.equals("return")) {
      System.exit(how.equals("exit") ? 0 : 1);
    }
  }

  static synchronized void write(Map<String, ?> line) {
    try {
      OUTPUT.println(JSON.writeValueAsString(line));
      OUTPUT.flush();
    } catch (IOException error) {
      throw new IllegalStateException(error);
    }
  }

  private static void listenToLog() {
    Handler handler =
        new ConsoleHandler() {
          @Override
          public void publish(LogRecord entry) {
            int level = entry.getLevel().intValue();
            String name = level >= 1000 ? "error" : level >= 900 ? "warning" : level >= 800 ? "info" : "debug";
            String text = new SimpleFormatter().format(entry);
            write(new LinkedHashMap<>(Map.of("event", "log", "level", name, "text", text)));
          }
        };
    handler.setLevel(Level.ALL);
    LOGGER.setLevel(Level.ALL);
    LOGGER.setUseParentHandlers(false);
    LOGGER.addHandler(handler);
  }

  static String text(JsonNode command, String name) {
    return command.path(name).asText("");
  }

  static ConfigScope scope(MeridianClient client, JsonNode command) {
    ConfigScope found = client.config(text(command, "application"));
    found = command.hasNonNull("environment") ? found.environment(text(command, "environment")) : found;
    found = command.hasNonNull("region") ? found.region(text(command, "region")) : found;
    for (Map.Entry<String, JsonNode> label : command.path("labels").properties()) {
      found = found.label(label.getKey(), label.getValue().asText());
    }
    return command.hasNonNull("cache") ? found.cache(Path.of(text(command, "cache"))) : found;
  }

  private Map<String, Object> run(JsonNode command) throws Exception {
    String id = text(command, "id");
    String name = text(command, "name");
    return switch (text(command, "command")) {
      case "open" -> follow(command, open(command));
      case "open_secret" ->
          follow(command, command.hasNonNull("cache") ? client.secretLive(name, Path.of(text(command, "cache"))) : client.secretLive(name));
      case "get" -> get(live(id), command.path("times").asInt());
      case "refresh" -> {
        live(id).refresh(Duration.ofSeconds(2));
        yield Map.of();
      }
      case "load" -> new Load(client.kv().async(), this::run, command).run();
      case "track" -> flags.track(command);
      case "flush" -> {
        client.flush(Duration.ofSeconds(2));
        yield Map.of();
      }
      case "status" -> status(live(id).status());
      case "secret" -> {
        Secret secret = client.secretGet(name);
        yield Map.of("value", secret.text(), "shown", secret.toString());
      }
      case "flag" -> flags.one(command);
      case "all_flags", "native_flags" -> AllFlags.run(scope(client, command).flags(), command);
      case "flags" -> flags.many(command);
      case "callbacks" -> {
        if (id.isEmpty()) {
          behaviours.keySet().removeIf(other -> !other.isEmpty());
        }
        behaviours.put(id, new Behaviour(Math.round(command.path("sleep").asDouble() * 1_000), command.path("fail").asBoolean()));
        yield Map.of();
      }
      case "cycle" -> {
        for (int time = 0; time < command.get("times").intValue(); time++) {
          try (MeridianClient other = MeridianClient.connect()) {
            scope(other, command).document(text(command, "document")).live(JSON::readTree);
          }
        }
        yield Map.of("tasks", Thread.getAllStackTraces().size());
      }
      case "clock" -> Map.of("unix_ms", System.currentTimeMillis());
      case "count" -> Map.of("tasks", Thread.getAllStackTraces().size());
      case "close" -> {
        (id.isEmpty() ? client : opened.get(id)).close();
        yield Map.of();
      }
      default -> keys.run(command);
    };
  }

  private Live<?> live(String id) {
    return (Live<?>) opened.get(id);
  }

  private Live<Object> open(JsonNode command) throws IOException {
    ObjectReader reader =
        switch (text(command, "type")) {
          case "limits" -> JSON.readerFor(Limits.class);
          case "numbers" -> JSON.readerFor(Numbers.class);
          case "credentials" -> JSON.readerFor(Credentials.class);
          default -> JSON.readerFor(JsonNode.class);
        };
    Parser<Object> parser = reader::readValue;
    var document = scope(client, command).document(text(command, "document"));
    Object fallback = command.hasNonNull("default") ? reader.readValue(command.get("default")) : null;
    return fallback == null ? document.live(parser) : document.live(parser, fallback);
  }

  private Map<String, Object> follow(JsonNode command, Live<?> live) {
    String id = text(command, "id");
    Map<String, Supplier<Object>> others = new HashMap<>();
    if (command.hasNonNull("beside")) {
      others.put("beside", () -> shown(live(text(command, "beside")).get()));
    }
    if (command.hasNonNull("beside_flag")) {
      Client provider = flags.opened(command);
      others.put("beside_flag", () -> provider.getBooleanValue(text(command, "beside_flag"), false));
    }
    live.onChange(
        now -> {
          Map<String, Object> event = new HashMap<>(Map.of("event", "changed", "id", id, "value", shown(now), "revision", live.revision()));
          others.forEach((field, other) -> event.put(field, other.get()));
          write(event);
          misbehave(id, shown(now));
        });
    opened.put(id, live);
    return Map.of("state", status(live.status()).get("state"));
  }

  private static Object shown(Object value) {
    return value instanceof Secret secret ? secret.text() : value;
  }

  private void misbehave(String id, Object value) {
    Behaviour behaviour = behaviours.getOrDefault(id, behaviours.get(""));
    try {
      Thread.sleep(behaviour.sleepMillis());
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    if (behaviour.fails()) {
      throw new IllegalStateException("the callback fails with " + value);
    }
  }

  private static Map<String, Object> get(Live<?> live, int times) {
    long start = System.nanoTime();
    for (int time = 0; time < times; time++) {
      live.get();
    }
    return Map.of("seconds", (System.nanoTime() - start) / 1e9, "value", shown(live.get()), "revision", live.revision());
  }

  static Map<String, Object> status(Status status) {
    Map<String, Object> answer = new HashMap<>();
    answer.put("state", status.state().name().toLowerCase(Locale.ROOT).replace('_', '-'));
    answer.put("revision", status.revision());
    answer.put("rejected", status.rejected().map(it -> Map.of("revision", it.revision(), "path", it.path())).orElse(null));
    answer.put("rollout", status.rollout().orElse(null));
    answer.put("trouble", status.trouble().map(Throwable::getMessage).orElse(null));
    answer.put("cache_trouble", status.cacheTrouble().orElse(null));
    return answer;
  }
}
