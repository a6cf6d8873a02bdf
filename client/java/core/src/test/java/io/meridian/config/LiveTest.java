package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LiveTest extends FakeMemberTest {
  record Limits(@JsonProperty(value = "max_items", required = true) int maxItems, List<String> countries) {}

  private static final ObjectReader READER =
      new ObjectMapper().readerFor(Limits.class).without(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);

  private static final Parser<Limits> LIMITS = READER::readValue;

  private Document document(String name) {
    return client.config("shop").document(name);
  }

  @Test
  void aValueFollowsItsDocument() throws Exception {
    member.setDocument("shop/limits", "{\"max_items\": 1}");
    Live<Limits> live = document("limits").live(LIMITS);
    BlockingQueue<Integer> changes = new LinkedBlockingQueue<>();
    Runnable stop = live.onChange(now -> changes.add(now.maxItems()));
    member.setDocument("shop/limits", "{\"max_items\": 2, \"later\": true}");
    assertEquals(2, changes.poll(10, TimeUnit.SECONDS));
    assertEquals(2, live.get().maxItems());
    member.setDocument("shop/limits", "{\"max_items\":2,\"later\":true}");
    eventually("the revision is new", () -> live.revision() == 3);
    stop.run();
    member.setDocument("shop/limits", "{\"max_items\": 4}");
    eventually("the value is new", () -> live.get().maxItems() == 4);
    assertTrue(changes.isEmpty());
  }

  @Test
  void anInvalidDocumentKeepsTheLastGoodValue() throws Exception {
    member.setDocument("shop/limits", "{\"max_items\": 1}");
    Live<Limits> live = document("limits").live(LIMITS);
    for (String invalid : List.of("{\"max_items\": \"confidential\"}", "{\"countries\": []}")) {
      member.setDocument("shop/limits", invalid);
      eventually(invalid, () -> live.status().rejected().isPresent());
      assertEquals("/max_items", live.status().rejected().get().path());
      eventually("the rejection is reported", () -> member.report().contains("\"place\":\"/max_items\""));
      assertEquals(1, live.get().maxItems());
      MeridianException error = assertThrows(MeridianException.class, () -> document("limits").live(LIMITS));
      assertEquals(MeridianException.INVALID_DOCUMENT, error.code());
      assertTrue(error.getMessage().contains("at /max_items: expected "), error.getMessage());
      assertFalse(error.getMessage().contains("confidential"), error.getMessage());
      member.setDocument("shop/limits", "{\"max_items\": 1}");
      eventually("nothing is rejected", () -> live.status().rejected().isEmpty());
    }
    client.close();
    assertTrue(member.report().contains("\"documents\":[]"), member.report());
  }

  @Test
  void theRejectionByOneOfTwoValuesIsReported() throws Exception {
    member.setDocument("shop/limits", "1");
    document("limits").live(String::new);
    document("limits").live(json -> Integer.valueOf(new String(json, StandardCharsets.UTF_8)));
    member.setDocument("shop/limits", "\"text\"");
    eventually("the rejection is reported", () -> member.report().contains("\"status\":\"rejected\""));
  }

  @Test
  void documentsOfOneRevisionChangeTogether() throws Exception {
    member.setDocuments(Map.of("shop/a", "0", "shop/b", "0"));
    Parser<Integer> number = json -> Integer.valueOf(new String(json, StandardCharsets.UTF_8));
    Live<Integer> a = document("a").live(number);
    Live<Integer> b = document("b").live(number);
    BlockingQueue<Integer> differences = new LinkedBlockingQueue<>();
    a.onChange(now -> differences.add(Math.max(0, now - b.get())));
    for (int value = 1; value <= 50; value++) {
      member.setDocuments(Map.of("shop/a", "" + value, "shop/b", "" + value));
    }
    eventually("the last value", () -> a.get() == 50 && b.get() == 50);
    assertTrue(differences.stream().allMatch(difference -> difference == 0), differences.toString());
  }

  @Test
  void aWaitingCallbackSeesNoPartOfTheNextRevision() throws Exception {
    member.setDocuments(Map.of("shop/a", "0", "shop/b", "0"));
    CountDownLatch isParsing = new CountDownLatch(1);
    Parser<Integer> number = json -> Integer.valueOf(new String(json, StandardCharsets.UTF_8));
    Parser<Integer> slow =
        json -> {
          int value = number.parse(json);
          if (value == 2) {
            isParsing.countDown();
            Thread.sleep(100);
          }
          return value;
        };
    Live<Integer> a = document("a").live(number);
    Live<Integer> b = document("b").live(slow);
    CountDownLatch hasBegun = new CountDownLatch(1);
    a.onChange(
        now -> {
          hasBegun.countDown();
          assertDoesNotThrow(() -> isParsing.await(10, TimeUnit.SECONDS));
        });
    BlockingQueue<List<Integer>> seen = new LinkedBlockingQueue<>();
    a.onChange(now -> seen.add(List.of(now, b.get())));
    member.setDocuments(Map.of("shop/a", "1", "shop/b", "1"));
    assertTrue(hasBegun.await(10, TimeUnit.SECONDS));
    member.setDocuments(Map.of("shop/a", "2", "shop/b", "2"));
    assertEquals(1, next(seen).get(0));
    assertEquals(List.of(2, 2), next(seen));
  }

  @Test
  void contentIsAppliedOnlyAfterItsCallbacks() throws Exception {
    member.setDocuments(Map.of("shop/slow", "1", "shop/failing", "1"));
    Live<String> slow = document("slow").live(String::new);
    Live<String> failing = document("failing").live(String::new);
    CompletableFuture<Void> mayReturn = new CompletableFuture<>();
    slow.onChange(now -> mayReturn.join());
    failing.onChange(now -> assertFalse(now.equals("2")));
    member.setDocuments(Map.of("shop/slow", "2", "shop/failing", "2"));
    eventually("the failure is reported", () -> member.report().contains("\"rejected_revision\":2,\"place\":\"callback\""));
    assertTrue(member.report().contains("\"status\":\"applied\",\"revision\":1"), member.report());
    failing.refresh(Duration.ofSeconds(10));
    mayReturn.complete(null);
    eventually("the slow callback has returned", () -> member.report().contains("\"status\":\"applied\",\"revision\":2"));
    assertEquals(MeridianException.CALLBACK_FAILED, failing.status().trouble().orElseThrow().code());
    member.setDocument("shop/failing", "3");
    eventually("a later content succeeds", () -> failing.status().isHealthy() && !member.report().contains("failed"));
  }

  @Test
  void aSecretIsFollowed() throws Exception {
    assertEquals("SECRET_NOT_FOUND", assertThrows(MeridianException.class, () -> client.secretLive("shop/db")).code());
    member.setSecret("shop/db", "first");
    Live<Secret> live = client.secretLive("shop/db");
    Secret first = live.get();
    live.refresh(Duration.ofSeconds(10));
    assertTrue(first == live.get() && live.status().isHealthy());
    member.setSecret("shop/db", "second");
    eventually("the secret is new", () -> live.get().text().equals("second") && live.get().version() == 2);
    assertEquals("", member.report());
  }

  @Test
  void aProgramStartsWithoutMembers(@TempDir Path folder) throws Exception {
    Path cache = folder.resolve("cache");
    member.setDocument("shop/limits", "{\"max_items\": 7}");
    client.config("shop").cache(cache).document("limits").live(LIMITS);
    client.close();
    member.fail(503, "NO_LEADER");
    client = member.client();
    Document document = client.config("shop").cache(cache).document("limits");
    Live<Limits> live = document.live(LIMITS);
    assertEquals(7, live.get().maxItems());
    assertEquals(State.FROM_CACHE, live.status().state());
    assertTrue(CacheFolder.isForeign("7", "8"));
    assertFalse(CacheFolder.isForeign("7", "7") || CacheFolder.isForeign("0", "7") || CacheFolder.isForeign("7", "0"));
    Path file;
    try (var files = Files.list(cache)) {
      file = files.findFirst().orElseThrow();
    }
    byte[] bytes = Files.readAllBytes(file);
    bytes[bytes.length - 1] ^= 1;
    Files.write(file, bytes);
    Live<Limits> damaged = document.live(LIMITS, new Limits(9, null));
    assertEquals(9, damaged.get().maxItems());
    assertTrue(damaged.status().cacheTrouble().isPresent());
    member.recover();
    eventually("the member is used again", () -> damaged.get().maxItems() == 7 && live.status().state() == State.CONNECTED);
  }

  @Test
  void missingDocumentsAndPermissions() {
    assertEquals("CONFIG_NOT_FOUND", assertThrows(MeridianException.class, () -> document("limits").live(LIMITS)).code());
    assertEquals(9, document("limits").live(LIMITS, new Limits(9, null)).get().maxItems());
    member.fail(403, "PERMISSION_DENIED");
    Limits fallback = new Limits(9, null);
    assertEquals(403, assertThrows(MeridianException.class, () -> document("limits").live(LIMITS, fallback)).status());
    // A redirect is not a document.
    member.fail(302, "MOVED");
    assertEquals(302, assertThrows(MeridianException.class, () -> document("limits").get(LIMITS)).status());
  }

  @Test
  void aClosedClientLeavesNoThread() throws Exception {
    member.setDocument("shop/limits", "{\"max_items\": 1}");
    for (int time = 0; time < 20; time++) {
      try (MeridianClient other = member.client()) {
        other.config("shop").document("limits").live(LIMITS);
      }
      assertEquals(List.of(), Thread.getAllStackTraces().keySet().stream().filter(it -> it.getName().startsWith("meridian")).toList());
    }
    client.close();
    assertEquals(MeridianException.CLOSED, assertThrows(MeridianException.class, () -> document("limits").live(LIMITS)).code());
  }

  @Test
  void aSecretPrintsOnlyItsName() {
    List.of("first", "second", "s3cret").forEach(value -> member.setSecret("shop/db", value));
    Secret secret = client.secretGet("shop/db");
    assertArrayEquals("s3cret".getBytes(StandardCharsets.UTF_8), secret.value());
    assertEquals("secret shop/db", secret.toString());
    assertEquals(3, secret.version());
  }

  @Test
  void aDeletedDocumentKeepsItsValue() throws Exception {
    member.setDocument("shop/limits", "{\n  \"max_items\": 1\n}");
    Live<Limits> live = document("limits").live(LIMITS);
    member.removeDocument("shop/limits");
    eventually("the document is missing", () -> live.status().trouble().isPresent());
    assertEquals(1, live.get().maxItems());
    member.setDocument("shop/limits", "{\n  \"max_items\": 2,\n  \"countries\": [\"Österreich\"]\n}");
    eventually("the document is back", () -> live.get().equals(new Limits(2, List.of("Österreich"))));
  }

  @Test
  void flagsAndMissingSecrets() {
    member.setFlag("new-basket", true);
    ConfigScope shop = client.config("shop").environment("prod");
    assertEquals(true, shop.evaluate("new-basket", Map.of("targetingKey", "ann")).value());
    assertEquals("FLAG_NOT_FOUND", assertThrows(MeridianException.class, () -> shop.evaluate("other", Map.of())).code());
    assertEquals("SECRET_NOT_FOUND", assertThrows(MeridianException.class, () -> client.secretGet("shop/db")).code());
  }

  @Test
  void aLocalValueCallsItsCallbacks() {
    Live<Integer> live = Live.local(2);
    int[] seen = new int[1];
    live.onChange(now -> seen[0] = now);
    live.setLocal(3);
    assertEquals(3, seen[0]);
    assertEquals(3, live.get());
  }
}
