package io.meridian.config.conformance;

import static io.meridian.config.conformance.Adapter.JSON;
import static io.meridian.config.conformance.Adapter.text;

import com.fasterxml.jackson.databind.JsonNode;
import dev.openfeature.sdk.Client;
import dev.openfeature.sdk.EvaluationContext;
import dev.openfeature.sdk.FlagEvaluationDetails;
import dev.openfeature.sdk.ImmutableContext;
import dev.openfeature.sdk.ImmutableStructure;
import dev.openfeature.sdk.MutableTrackingEventDetails;
import dev.openfeature.sdk.OpenFeatureAPI;
import dev.openfeature.sdk.Value;
import io.meridian.config.MeridianClient;
import io.meridian.config.openfeature.MeridianFlags;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** The commands for flags, through OpenFeature. */
final class FlagCommands {
  private final MeridianClient client;

  /** By application, environment and cache, and the last one by application and environment. */
  private final Map<String, Client> providers = new ConcurrentHashMap<>();

  private final Map<String, Client> latest = new ConcurrentHashMap<>();

  FlagCommands(MeridianClient client) {
    this.client = client;
  }

  private static String place(JsonNode command) {
    return text(command, "application") + "/" + text(command, "environment");
  }

  private Client provider(JsonNode command) {
    Client found =
        providers.computeIfAbsent(
            place(command) + "/" + text(command, "cache"),
            domain -> {
              OpenFeatureAPI.getInstance().setProviderAndWait(domain, MeridianFlags.provider(Adapter.scope(client, command)));
              return OpenFeatureAPI.getInstance().getClient(domain);
            });
    latest.put(place(command), found);
    return found;
  }

  /** The provider that an earlier command has opened. */
  Client opened(JsonNode command) {
    return latest.get(place(command));
  }

  Map<String, Object> one(JsonNode command) {
    Client flags = provider(command);
    Map<String, Object> answer = evaluate(flags, command);
    answer.put("provider", flags.getProviderState().name().toLowerCase(Locale.ROOT));
    return answer;
  }

  Map<String, Object> track(JsonNode command) {
    var details = new MutableTrackingEventDetails(command.get("amount").doubleValue());
    for (JsonNode user : command.get("users")) {
      Adapter.scope(client, command).flags().trackExposure(text(command, "flag"), Map.of("targetingKey", user.asText()));
      provider(command).track(text(command, "name"), new ImmutableContext(user.asText()), details);
    }
    return Map.of();
  }

  Map<String, Object> many(JsonNode command) {
    Client flags = provider(command);
    List<Object> results = new ArrayList<>();
    for (JsonNode one : command.get("cases")) {
      Map<String, Object> result = evaluate(flags, one);
      result.remove("seconds");
      results.add(result);
    }
    return Map.of("results", results);
  }

  private static Map<String, Object> evaluate(Client flags, JsonNode command) {
    EvaluationContext context = new ImmutableContext(members(command.path("context")));
    String name = text(command, "name");
    JsonNode fallback = command.path("default");
    long start = System.nanoTime();
    FlagEvaluationDetails<?> found =
        switch (text(command, "type")) {
          case "boolean" -> flags.getBooleanDetails(name, fallback.asBoolean(), context);
          case "string" -> flags.getStringDetails(name, fallback.asText(), context);
          case "number" -> flags.getDoubleDetails(name, fallback.asDouble(), context);
          default -> flags.getObjectDetails(name, value(fallback), context);
        };
    Map<String, Object> answer = new HashMap<>();
    answer.put("seconds", (System.nanoTime() - start) / 1e9);
    answer.put("value", found.getValue() instanceof Value object ? new ImmutableStructure().convertValue(object) : found.getValue());
    answer.put("variant", found.getVariant());
    answer.put("reason", found.getReason());
    answer.put("error", found.getErrorCode() == null ? null : found.getErrorCode().name());
    return answer;
  }

  private static Map<String, Value> members(JsonNode object) {
    Map<String, Value> found = new HashMap<>();
    object.properties().forEach(field -> found.put(field.getKey(), value(field.getValue())));
    return found;
  }

  private static Value value(JsonNode json) {
    if (json.isObject()) {
      return new Value(new ImmutableStructure(members(json)));
    } else if (json.isArray()) {
      return new Value(json.valueStream().map(FlagCommands::value).toList());
    } else if (json.isNumber() && !json.isInt() && !json.isLong()) {
      return new Value(json.doubleValue());
    }
    return json.isMissingNode() ? new Value() : Value.objectToValue(JSON.convertValue(json, Object.class));
  }
}
