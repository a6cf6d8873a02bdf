package io.meridian.config;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Writes accepted documents to the cache in the background. Of each document, only the last one waits. */
final class CacheWriter {
  private record Job(Supplier<Content> content, Consumer<String> written) {}

  private final Worker worker = new Worker("meridian-cache", 1);
  private final Map<OwnFile, Job> waiting = new HashMap<>();

  /** {@code written} gets the problem, or null after a success. */
  void write(OwnFile file, Supplier<Content> content, Consumer<String> written) {
    synchronized (waiting) {
      if (waiting.put(file, new Job(content, written)) != null) {
        return;
      }
    }
    worker.add(() -> writeNext(file));
  }

  /** Removes the file, after a write that is in progress. */
  void remove(OwnFile file, Consumer<String> removed) {
    write(file, null, removed);
  }

  private void writeNext(OwnFile file) {
    Job job;
    synchronized (waiting) {
      job = waiting.remove(file);
    }
    try {
      if (job.content() == null) {
        file.remove();
      } else {
        file.write(job.content().get());
      }
      job.written().accept(null);
    } catch (IOException | RuntimeException error) {
      job.written().accept(error.toString());
    }
  }

  void close(long millis) {
    worker.close(millis);
  }
}
