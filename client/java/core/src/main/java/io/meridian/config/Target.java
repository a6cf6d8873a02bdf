package io.meridian.config;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.SortedMap;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.stream.Collectors;

/** The instance for which documents are resolved. */
record Target(String environment, String region, SortedMap<String, String> labels) {
  static final Target NONE = new Target("", "", new TreeMap<>());

  Target withLabel(String name, String value) {
    TreeMap<String, String> all = new TreeMap<>(labels);
    all.put(name, value);
    return new Target(environment, region, all);
  }

  /** Environment, region, and name and value of each label. */
  List<String> parts() {
    List<String> parts = new ArrayList<>(List.of(environment, region));
    labels.forEach((name, value) -> parts.addAll(List.of(name, value)));
    return parts;
  }

  String labelText() {
    return labels.entrySet().stream().map(label -> label.getKey() + "=" + label.getValue()).collect(Collectors.joining(","));
  }

  /** The query of requests for flags, whose path has the environment. */
  String flagsQuery() {
    StringJoiner query = new StringJoiner("&", "?", "").setEmptyValue("");
    if (!region.isEmpty()) {
      query.add("region=" + Document.encoded(region));
    }
    if (!labels.isEmpty()) {
      query.add("labels=" + Document.encoded(labelText()));
    }
    return query.toString();
  }

  Map<String, Object> json() {
    Map<String, Object> fields = new LinkedHashMap<>();
    fields.put("environment", environment);
    fields.put("region", region);
    fields.put("labels", labels);
    return fields;
  }
}
