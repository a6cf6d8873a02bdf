package io.meridian.config.conformance;

import static io.meridian.config.conformance.Adapter.text;

import com.fasterxml.jackson.databind.JsonNode;
import io.meridian.config.AsyncKeyValues;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/** The command {@code load}: many calls with one client. Calls of keys are futures, and the others have a thread each. */
final class Load {
  /** Runs any command of the adapter. */
  interface Commands {
    Map<String, Object> run(JsonNode command) throws Exception;
  }

  private final AsyncKeyValues keys;
  private final Commands commands;
  private final JsonNode command;
  private final long began = System.nanoTime();
  private final AtomicInteger next = new AtomicInteger();
  private final AtomicInteger succeeded = new AtomicInteger();
  private final AtomicInteger failed = new AtomicInteger();
  private final AtomicReference<String> failure = new AtomicReference<>();

  Load(AsyncKeyValues keys, Commands commands, JsonNode command) {
    this.keys = keys;
    this.commands = commands;
    this.command = command;
  }

  Map<String, Object> run() throws InterruptedException {
    int total = command.path("total").asInt();
    int loops = command.path("at_once").asInt();
    double rate = command.path("rate").asDouble();
    double[] delays = new double[(int) (rate * command.path("seconds").asDouble())];
    CountDownLatch ended = new CountDownLatch(total + loops + delays.length);

    for (int number = 0; number < total; number++) {
      call().thenRun(ended::countDown);
    }
    for (int number = 0; number < loops; number++) {
      loop(ended);
    }
    for (int number = 0; number < delays.length; number++) {
      int at = number;
      TimeUnit.NANOSECONDS.sleep((long) ((at / rate - seconds()) * 1e9));
      call().thenRun(() -> delays[at] = seconds() - at / rate).thenRun(ended::countDown);
    }
    ended.await();

    Map<String, Object> answer = new HashMap<>(Map.of("succeeded", succeeded.get(), "failed", failed.get(), "seconds", seconds()));
    answer.put("failure", failure.get());
    if (rate > 0) {
      answer.put("delays", delays);
    }
    return answer;
  }

  private double seconds() {
    return (System.nanoTime() - began) / 1e9;
  }

  private void loop(CountDownLatch ended) {
    while (seconds() < command.path("seconds").asDouble()) {
      CompletableFuture<?> call = call();
      if (!call.isDone()) {
        call.thenRun(() -> loop(ended));
        return;
      }
    }
    ended.countDown();
  }

  /** Starts the next call and counts its outcome. The future never fails. */
  private CompletableFuture<?> call() {
    JsonNode call = command.get("calls").get(next.getAndIncrement() % command.get("calls").size());
    CompletableFuture<?> result =
        switch (text(call, "command")) {
          case "kv_get" -> keys.get(text(call, "key"));
          case "kv_put" -> keys.put(text(call, "key"), text(call, "value"));
          default -> CompletableFuture.runAsync(() -> runBlocking(call), task -> new Thread(task).start());
        };
    return result.handle((value, error) -> {
      if (error != null) {
        failure.compareAndSet(null, error.getMessage());
      }
      return (error == null ? succeeded : failed).incrementAndGet();
    });
  }

  private void runBlocking(JsonNode call) {
    Object flagError;
    try {
      flagError = commands.run(call).get("error");
    } catch (Exception error) {
      throw new CompletionException(error);
    }
    if (flagError != null) {
      throw new IllegalStateException("the flag has the error " + flagError);
    }
  }
}
