package io.meridian.config.spring;

import io.meridian.config.InvalidDocumentException;
import java.math.BigDecimal;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;

/** A document as properties below a prefix. All values become texts, because Spring would convert the number 1.9 to the integer 1. */
final class DocumentProperties {
  /** A text that looks like a placeholder, as passwords can. It is not resolved. */
  record Literal(String text) {
    @Override
    public String toString() {
      return text;
    }
  }

  private final ConfigurationPropertyName prefix;
  private final Map<String, Object> values = new LinkedHashMap<>();

  /** The JSON pointers of all values, and those of objects and lists. */
  private final Map<ConfigurationPropertyName, String> pointers = new HashMap<>();

  private final Map<ConfigurationPropertyName, String> containers = new HashMap<>();

  DocumentProperties(ConfigurationPropertyName prefix, Object document) throws InvalidDocumentException {
    this.prefix = prefix;
    if (!(document instanceof Map<?, ?>)) {
      throw new InvalidDocumentException("", "the document is no object", "an object");
    }
    add(prefix.toString(), "", document);
  }

  private void add(String name, String pointer, Object value) throws InvalidDocumentException {
    ConfigurationPropertyName adapted = ConfigurationPropertyName.adapt(name, '.');
    pointers.put(adapted, pointer);
    if (value instanceof Map<?, ?> members) {
      containers.put(adapted, pointer);
      for (Map.Entry<?, ?> member : members.entrySet()) {
        String key = (String) member.getKey();
        // As in Spring's YAML, dots lead into objects. Brackets keep all other characters of a map's key.
        String step = !key.matches("[\\w.-]+") ? "[" + key + "]" : name.isEmpty() ? key : "." + key;
        add(name + step, pointer + "/" + key.replace("~", "~0").replace("/", "~1"), member.getValue());
      }
    } else if (value instanceof List<?> items) {
      containers.put(adapted, pointer);
      addItems(name, pointer, items);
    } else if (value != null) {
      String text = value instanceof BigDecimal number ? number.toPlainString() : value.toString();
      values.put(name, text.contains("${") ? new Literal(text) : text);
    }
  }

  private void addItems(String name, String pointer, List<?> items) throws InvalidDocumentException {
    if (items.isEmpty()) {
      // It replaces a list of the application's own properties.
      values.put(name, "");
    }
    for (int at = 0; at < items.size(); at++) {
      if (items.get(at) == null) {
        throw new InvalidDocumentException(pointer + "/" + at, "a list has null", "a value");
      }
      add(name + "[" + at + "]", pointer + "/" + at, items.get(at));
    }
  }

  ConfigurationPropertySource source() {
    return new MapConfigurationPropertySource(values);
  }

  /** Whether the document has an object or a list for a property. */
  boolean isContainer(ConfigurationPropertyName name) {
    return containers.containsKey(name);
  }

  /** The JSON pointer of a property, with the spelling of the document as far as it has the property. */
  String pointer(ConfigurationPropertyName name) {
    String known = pointers.get(name);
    if (known != null || !prefix.isAncestorOf(name)) {
      return known == null ? "" : known;
    }
    return pointer(name.getParent()) + "/" + name.getLastElement(ConfigurationPropertyName.Form.ORIGINAL);
  }
}
