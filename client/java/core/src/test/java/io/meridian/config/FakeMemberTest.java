package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;

/** The base of tests with a fake member and its client. */
abstract class FakeMemberTest {
  final FakeMember member = new FakeMember();
  MeridianClient client = member.client();

  @AfterEach
  void stop() {
    member.recover();
    client.close();
    member.close();
  }

  static void eventually(String what, BooleanSupplier condition) throws InterruptedException {
    for (Deadline end = Deadline.after(10_000); !condition.getAsBoolean(); Thread.sleep(1)) {
      assertTrue(end.leftMillis() > 0, "not within 10 s: " + what);
    }
  }

  static <T> T next(BlockingQueue<T> queue) throws InterruptedException {
    T found = queue.poll(10, TimeUnit.SECONDS);
    assertNotNull(found, "nothing within 10 s");
    return found;
  }
}
