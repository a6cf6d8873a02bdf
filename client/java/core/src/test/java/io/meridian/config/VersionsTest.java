package io.meridian.config;

import static io.meridian.config.Compare.Operator.EQUAL;
import static io.meridian.config.Compare.Operator.LESS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.stream.StreamSupport;
import org.junit.jupiter.api.Test;

/** Versions, transactions and locks with a {@link FakeMember}. Conformance has them with real members. */
class VersionsTest extends FakeMemberTest {
  private static final Duration LONG = Duration.ofSeconds(30);

  private final KeyValues kv = client.kv();

  private long queued() {
    return StreamSupport.stream(kv.list("lock/").spliterator(), false).count();
  }

  @Test
  void aTransactionIsOneRevisionForReadsHistoryAndWatches() throws Exception {
    long before = kv.put("a/1", "first");
    Transaction.Result result =
        kv.transaction()
            .when(Compare.value("a/1", EQUAL, "first"), Compare.version("a/2", LESS, 1))
            .then(Operation.delete("a/1"), Operation.put("a/2", "second"), Operation.get("a/1"))
            .commit();
    assertEquals(new Transaction.Result(true, before + 1, List.of(Optional.empty()), 1), result);
    assertEquals("first", kv.getAt("a/1", before).orElseThrow().text());
    assertEquals(List.of(false, true), kv.history("a/1").stream().map(version -> version.entry().isPresent()).toList());
    assertThrows(RevisionException.class, () -> kv.getAt("a/1", before + 2));

    KeyWatch watch = kv.watchPrefixAfter("a/", before);
    assertEquals(2, watch.poll(LONG).orElseThrow().events().size());
    assertEquals(Optional.empty(), watch.poll(Duration.ofMillis(10)));
    watch.close();
    assertFalse(watch.iterator().hasNext());
    assertEquals(MeridianException.CLOSED, assertThrows(MeridianException.class, () -> watch.poll(LONG)).code());
  }

  @Test
  void anInterruptedContenderLeavesTheQueue() throws Exception {
    try (KeyLock lock = kv.lock("lock", LONG)) {
      FutureTask<KeyLock> waiting = new FutureTask<>(() -> kv.lock("lock", LONG));
      Thread thread = new Thread(waiting);
      thread.start();
      eventually("the second contender waits", () -> thread.getState() == Thread.State.TIMED_WAITING && queued() == 2);
      thread.interrupt();
      assertInstanceOf(InterruptedException.class, assertThrows(ExecutionException.class, waiting::get).getCause());
      assertEquals(1, queued());
      assertTrue(kv.transaction().when(lock.held()).commit().succeeded());
    }
  }
}
