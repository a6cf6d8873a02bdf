package io.meridian.config.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.meridian.config.FakeMember;
import io.meridian.config.InvalidDocumentException;
import io.meridian.config.Live;
import io.meridian.config.MeridianClient;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.ResolvableType;
import org.springframework.core.env.MapPropertySource;

class StarterTest {
  @MeridianDocument(value = "limits", optional = true)
  @ConfigurationProperties("limits")
  record Limits(int maxItems, Duration timeout, List<String> countries, Map<String, String> notes) {}

  @ConfigurationProperties(prefix = "strict", ignoreUnknownFields = false)
  public static class Strict {
    private int size;

    public int getSize() {
      return size;
    }

    public void setSize(int other) {
      size = other;
    }
  }

  @EnableConfigurationProperties(Limits.class)
  static class Shop {}

  private static AnnotationConfigApplicationContext context(Map<String, Object> properties) {
    AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
    context.getEnvironment().getPropertySources().addFirst(new MapPropertySource("test", properties));
    return context;
  }

  private static <T> T parse(Class<T> type, String json) throws Exception {
    try (var context = context(Map.of("limits.timeout", "${seconds}s", "seconds", "3", "limits.countries[0]", "DE"))) {
      context.refresh();
      return new DocumentBinder<>(type, context).parse(json.replace('\'', '"').getBytes(StandardCharsets.UTF_8));
    }
  }

  @Test
  void aDocumentOverridesThePropertiesOfTheApplication() throws Exception {
    Limits found = parse(Limits.class, "{'max_items': 5, 'countries': [], 'notes': {'a_B': '${seconds}', 'x/y': 1}, 'later': true}");
    assertEquals(new Limits(5, Duration.ofSeconds(3), List.of(), Map.of("a_B", "${seconds}", "x/y", "1")), found);
    assertEquals(2, parse(Strict.class, "{'size': 2}").getSize());
  }

  @Test
  void valuesOfAnotherTypeAreRejectedWithTheirPointer() {
    Map.of(
            "{'max_items': 1.9}", "/max_items",
            "{'max_items': 3000000000}", "/max_items",
            "{'max_items': ''}", "/max_items",
            "{'maxItems': [1]}", "/maxItems",
            "{'timeout': {'seconds': 1}}", "/timeout",
            "{'countries': ['DE', null]}", "/countries/1",
            "[]", "")
        .forEach((json, pointer) ->
            assertEquals(pointer, assertThrows(InvalidDocumentException.class, () -> parse(Limits.class, json), json).path()));
    assertEquals("/sise", assertThrows(InvalidDocumentException.class, () -> parse(Strict.class, "{'sise': 2}")).path());
  }

  @Test
  void anApplicationStartsWithItsOwnPropertiesAndIsDegraded() {
    try (FakeMember member = new FakeMember();
        var context = context(Map.of("meridian.endpoints", member.url(), "spring.application.name", "shop", "limits.max-items", "9"))) {
      context.register(Shop.class, MeridianAutoConfiguration.class);
      context.refresh();
      Live<Limits> limits = context.<Live<Limits>>getBeanProvider(ResolvableType.forClassWithGenerics(Live.class, Limits.class)).getObject();
      assertEquals(9, limits.get().maxItems());
      assertEquals("DEGRADED", HealthReport.of(context.getBean(MeridianClient.class)).status());
      member.setDocument("shop/limits", "{\"max_items\": 2}");
      limits.refresh(Duration.ofSeconds(10));
      assertEquals(2, limits.get().maxItems());
      Exception refusal = assertThrows(Exception.class, () -> context.getBean(Limits.class));
      assertTrue(NestedExceptionUtils.getMostSpecificCause(refusal).getMessage().contains("inject Live<Limits>"));
    }
  }
}
