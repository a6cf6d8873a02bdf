package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class ThreadsTest {
  @Test
  void aTaskThatDiesStartsAgain() {
    Threads threads = new Threads();
    AtomicInteger starts = new AtomicInteger();
    threads.keepRunning(
        "test",
        () -> {
          if (starts.incrementAndGet() == 1) {
            throw new OutOfMemoryError();
          }
        });

    assertTrue(threads.join(20_000));
    assertEquals(2, starts.get());
  }
}
