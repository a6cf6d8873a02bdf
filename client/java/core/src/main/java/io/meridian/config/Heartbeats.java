package io.meridian.config;

import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;

/** The body of a stream, whose data keeps a pulse alive. One thread uses it. */
final class Heartbeats extends FilterInputStream {
  /** The time for reading what has arrived during a pause of the program. Those heartbeats are old, and changes may wait behind them. */
  private static final long BACKLOG_MILLIS = 500;

  private final Pulse pulse;
  private final long silenceMillis;
  private Deadline silenceEnd;
  private Deadline backlogEnd = Deadline.after(0);
  private boolean isCounting;

  Heartbeats(InputStream body, Pulse pulse, long silenceMillis) {
    super(body);
    this.pulse = pulse;
    this.silenceMillis = silenceMillis;
    silenceEnd = Deadline.after(silenceMillis);
  }

  /** Lets the last data and all later data count, because the values have caught up with the stream. */
  void count() {
    isCounting = true;
    if (backlogEnd.leftMillis() <= 0) {
      pulse.beat(silenceMillis);
    }
  }

  /** Keeps the pulse alive while the thread deliberately does not read. */
  void suspend(long millis) {
    pulse.beat(millis + silenceMillis);
  }

  @Override
  public int read(byte[] target, int offset, int length) throws IOException {
    int read = in.read(target, offset, length);
    if (read > 0) {
      if (silenceEnd.leftMillis() <= 0) {
        backlogEnd = Deadline.after(BACKLOG_MILLIS);
      }
      silenceEnd = Deadline.after(silenceMillis);
      if (isCounting) {
        count();
      }
    }
    return read;
  }
}
