package io.meridian.config;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Writes to the cache in the background. Of the jobs for one file, only the last one waits. */
final class CacheWriter {
  private final Worker worker = new Worker("meridian-cache", 1);
  private final Map<Object, Runnable> waiting = new HashMap<>();

  /** {@code written} gets the problem, or null after a success. */
  void write(OwnFile file, Supplier<Content> content, Consumer<String> written) {
    add(file, () -> writeNow(file, content, written));
  }

  /** Removes the file, after a write that is in progress. */
  void remove(OwnFile file, Consumer<String> removed) {
    write(file, null, removed);
  }

  /** Adds a job, in place of one with the same key that waits. */
  void add(Object key, Runnable job) {
    synchronized (waiting) {
      if (waiting.put(key, job) == null) {
        worker.add(() -> take(key).run());
      }
    }
  }

  private Runnable take(Object key) {
    synchronized (waiting) {
      return waiting.remove(key);
    }
  }

  private static void writeNow(OwnFile file, Supplier<Content> content, Consumer<String> written) {
    try {
      if (content == null) {
        CacheStates.remove(file);
      } else {
        file.write(content.get());
      }
      written.accept(null);
    } catch (IOException | RuntimeException error) {
      written.accept(error.toString());
    }
  }

  /** Waits for the jobs up to now. */
  void flush(long millis) {
    CountDownLatch done = new CountDownLatch(1);
    worker.add(done::countDown);
    try {
      done.await(millis, TimeUnit.MILLISECONDS);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  void close(long millis) {
    worker.close(millis);
  }
}
