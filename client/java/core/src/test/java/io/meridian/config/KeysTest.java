package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayInputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class KeysTest extends FakeMemberTest {
  private final KeyValues kv = client.kv();
  private final BlockingQueue<KeyBatch> batches = new LinkedBlockingQueue<>();

  private static List<String> events(KeyBatch batch) {
    return batch.events().stream().map(event -> event.type() + " " + event.key()).toList();
  }

  private static KeyEvent put(String key, long revision) {
    byte[] value = Long.toString(revision).getBytes(StandardCharsets.UTF_8);
    return new KeyEvent(KeyEvent.Type.PUT, new KeyEntry(key.getBytes(StandardCharsets.UTF_8), value, revision, 1, 1, 0));
  }

  @Test
  void pagesAreOfOneRevision() {
    List.of("a/1", "a/2", "a/3", "a0").forEach(key -> kv.put(key, key));
    Iterator<KeyEntry> entries = kv.list("a/", 1).iterator();
    assertEquals(3, kv.deletePrefix("a/"));
    List<String> found = new ArrayList<>();
    entries.forEachRemaining(entry -> found.add(entry.text()));
    assertEquals(List.of("a/1", "a/2", "a/3"), found);
    assertEquals(MeridianException.INVALID_ARGUMENT, assertThrows(MeridianException.class, () -> kv.deletePrefix("")).code());
    assertArrayEquals(new byte[] {2}, KeyRange.ofPrefix(new byte[] {1, -1}).end());
    assertArrayEquals(new byte[] {0}, KeyRange.ofPrefix(new byte[] {-1}).end());
  }

  @Test
  void aSwapReturnsTheCurrentEntry() {
    Swap first = kv.compareAndSwap("a", 0, "first");
    assertTrue(first.swapped());
    assertEquals(kv.get("a"), first.current());
    assertEquals(new Swap(false, first.current()), kv.compareAndSwap("a", 0, "second"));
  }

  @Test
  void aMapThatOutgrowsItsLimitKeepsItsContent() throws Exception {
    kv.put("a/1", "1");
    LiveKeys live = kv.keysMax(1).watchPrefix("a/", batches::add);
    assertEquals("start", next(batches).reason());
    kv.put("a/1", "2");
    assertEquals(List.of("PUT a/1"), events(next(batches)));
    kv.put("a/2", "3");
    eventually("the limit is reported", () -> live.status().trouble().isPresent());
    assertEquals(Map.of("a/1", "2"), live.snapshot().toMap());
    assertEquals(MeridianException.TOO_MANY_KEYS, assertThrows(MeridianException.class, () -> kv.keysMax(1).watchPrefix("a/")).code());
  }

  @Test
  void aSlowCallbackGetsTheDifferencesAsAReset() throws Exception {
    KeyContent content = new KeyContent("keys", client.callbacks());
    CompletableFuture<Void> mayReturn = new CompletableFuture<>();
    content.subscribe(
        batch -> {
          batches.add(batch);
          mayReturn.join();
        });
    content.reset(KeySnapshot.EMPTY.after(List.of(put("deleted", 1), put("same", 1)), 1), "start");
    assertEquals(List.of("PUT deleted", "PUT same"), events(next(batches)));
    for (long revision = 2; revision <= KeyContent.EVENTS_MAX + 3; revision++) {
      List<KeyEvent> events = List.of(revision == 2 ? KeyEvent.deletion(put("deleted", 1).entry().rawKey, 2) : put("busy", revision));
      content.apply(content.snapshot().after(events, revision), events);
    }
    mayReturn.complete(null);
    KeyBatch reset = next(batches);
    assertEquals(List.of("overflow", List.of("PUT busy", "DELETE deleted")), List.of(reset.reason(), events(reset)));
    KeyBatch later = next(batches);
    assertFalse(later.reset());
    assertEquals(reset.revision() + 1, later.revision());
  }

  @Test
  void snapshotsBehaveLikeCopiesOfASortedMap() {
    Random random = new Random(1);
    TreeMap<String, String> expected = new TreeMap<>();
    Map<KeySnapshot, String> kept = new java.util.HashMap<>();
    KeySnapshot snapshot = KeySnapshot.EMPTY;
    for (long revision = 1; revision <= 2_000; revision++) {
      KeyEvent event = put("k" + random.nextInt(100), revision);
      if (random.nextInt(3) == 0) {
        event = KeyEvent.deletion(event.entry().rawKey, revision);
        expected.remove(event.key());
      } else {
        expected.put(event.key(), event.entry().text());
      }
      snapshot = snapshot.after(List.of(event), revision);
      assertEquals(expected.size(), snapshot.size());
      if (revision % 50 == 0) {
        kept.put(snapshot, expected.toString());
      }
    }
    kept.forEach((old, content) -> assertEquals(content, old.toMap().toString()));
  }

  @Test
  void aRegistrationOutlivesItsLeaseButNotItsClient() throws Exception {
    CompletableFuture<Void> lost = new CompletableFuture<>();
    Lease lease = kv.lease(Duration.ofSeconds(2));
    lease.onLost(() -> lost.complete(null));
    kv.put("leased", "", lease);
    kv.register("registered", "here", Duration.ofSeconds(2));
    member.expireLeases();
    lost.get(10, TimeUnit.SECONDS);
    assertTrue(lease.isLost() && kv.get("leased").isEmpty());
    eventually("the key is back", () -> kv.get("registered").isPresent());
    client.close();
    client = member.client();
    eventually("the key is gone", () -> client.kv().get("registered").isEmpty());
  }

  @Test
  void aSecondOwnerWaitsForTheFirstOne() throws Exception {
    Duration ttl = Duration.ofMinutes(5);
    Registration first = kv.register("service", "first", ttl);
    kv.delete("service");
    eventually("the key is back", () -> kv.get("service").isPresent() && first.isRegistered());
    try (MeridianClient other = member.client()) {
      other.kv().register("service", "short", ttl).close();
      Registration second = other.kv().register("service", "second", ttl);
      eventually("the second owner is told", () -> second.state() == Registration.State.TAKEN);
      assertEquals("first", kv.get("service").orElseThrow().text());
      first.close();
      eventually("the second owner follows", second::isRegistered);
      assertEquals("second", kv.get("service").orElseThrow().text());
    }
  }

  @Test
  void registrationsShareALeaseAndReplaceEachOther() throws Exception {
    Duration ttl = Duration.ofMinutes(5);
    Registration earlier = kv.register("a", "earlier", ttl);
    kv.register("a", "later", ttl);
    earlier.close();
    assertFalse(earlier.isRegistered());
    Registration other = kv.register("b", "", ttl);
    eventually("both are written", () -> other.isRegistered() && kv.get("a").orElseThrow().text().equals("later"));
    assertEquals(kv.get("a").orElseThrow().lease(), kv.get("b").orElseThrow().lease());
    other.close();
    eventually("the closed key is gone", () -> kv.get("b").isEmpty());
    assertTrue(kv.get("a").isPresent());
  }

  @Test
  void aProgramWithKeysStartsInAnOutage(@TempDir Path folder) throws Exception {
    Path cache = folder.resolve("cache");
    kv.put("a/1", "1");
    try (MeridianClient earlier = member.client()) {
      LiveKeys stored = earlier.kv().cache(cache).watchPrefix("a/");
      eventually("the key arrives", () -> stored.snapshot().size() == 1);
    }
    kv.put("a/2", "2");
    member.fail(503, "NO_LEADER");
    LiveKeys live = kv.cache(cache).watchPrefix("a/", batches::add);
    Registration own = kv.register("b", "", Duration.ofSeconds(10));
    assertEquals(List.of(State.STALE, Registration.State.WAITING), List.of(live.status().state(), own.state()));
    assertEquals(List.of("PUT a/1"), events(next(batches)));
    member.recover();
    KeyBatch reset = next(batches);
    assertEquals(List.of("cache", List.of("PUT a/2")), List.of(reset.reason(), events(reset)));
    eventually("both catch up", () -> own.isRegistered() && live.status().state() == State.CONNECTED);
    client.close();
  }

  @Test
  void heartbeatsThatWaitedDuringAPauseDoNotCount() throws Exception {
    Pulse pulse = new Pulse();
    // Without any allowed silence, all data counts as having waited.
    Heartbeats body = new Heartbeats(new ByteArrayInputStream(new byte[1]), pulse, 0);
    body.count();
    Status connected = Status.local(1).withState(State.CONNECTED);
    assertEquals(State.STALE, pulse.withoutHeartbeat(connected).state());
    pulse.beat(60_000);
    assertEquals(1, body.read(new byte[1], 0, 1));
    assertTrue(pulse.isAlive(), "old data does not touch the pulse");
  }
}
