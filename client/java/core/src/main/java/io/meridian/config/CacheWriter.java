package io.meridian.config;

import java.io.IOException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** Writes accepted documents to the cache in the background. Of each document, only the last one waits. */
final class CacheWriter {
  private record Job(CacheFile file, Supplier<Content> content, Consumer<String> written) {}

  private final Members members;
  private final Worker worker = new Worker("meridian-cache", 1);
  private final Map<Path, Job> waiting = new HashMap<>();

  CacheWriter(Members members) {
    this.members = members;
  }

  /** {@code written} gets the problem, or null after a success. */
  void write(CacheFile file, Supplier<Content> content, Consumer<String> written) {
    Path path = file.path();
    synchronized (waiting) {
      if (waiting.put(path, new Job(file, content, written)) != null) {
        return;
      }
    }
    worker.add(() -> writeNext(path));
  }

  /** Removes the file, after a write that is in progress. */
  void remove(CacheFile file, Consumer<String> removed) {
    write(file, null, removed);
  }

  private void writeNext(Path path) {
    Job job;
    synchronized (waiting) {
      job = waiting.remove(path);
    }
    try {
      if (job.content() == null) {
        job.file().remove();
      } else {
        job.file().write(new CacheFile.Entry(members.epoch.cluster(), job.content().get()));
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
