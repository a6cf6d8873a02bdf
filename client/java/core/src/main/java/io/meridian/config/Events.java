package io.meridian.config;

import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;

/** Reads server-sent events, or the lines of etcd's gateway. */
final class Events {
  /** An event; without a name it is a heartbeat. */
  record Event(String name, String id, String data) {}

  static final String MEDIA_TYPE = "text/event-stream";

  private static final int EVENT_BYTES_MAX = 128 << 20;

  private final InputStream input;
  private final byte[] buffer = new byte[16 << 10];
  private int at;
  private int end;

  Events(InputStream input) {
    this.input = input;
  }

  Event next() throws IOException {
    String name = "";
    String id = "";
    String data = "";
    for (String line = line(); !line.isEmpty(); line = line()) {
      int colon = line.indexOf(':');
      String field = colon < 0 ? line : line.substring(0, colon);
      int start = colon < 0 ? line.length() : colon + 1;
      String value = line.substring(start < line.length() && line.charAt(start) == ' ' ? start + 1 : start);
      switch (field) {
        case "event" -> name = value;
        case "id" -> id = value;
        case "data" -> data = data.isEmpty() ? value : data + "\n" + value;
        default -> {
          // A comment, or a field without a meaning here.
        }
      }
    }
    return new Event(name, id, data);
  }

  String line() throws IOException {
    ByteArrayOutputStream line = new ByteArrayOutputStream();
    while (true) {
      int start = at;
      while (at < end && buffer[at] != '\n') {
        at++;
      }
      line.write(buffer, start, at - start);
      if (line.size() > EVENT_BYTES_MAX) {
        throw new IOException("an event has more than " + EVENT_BYTES_MAX + " bytes");
      }
      if (at < end) {
        at++;
        String text = line.toString(StandardCharsets.UTF_8);
        return text.endsWith("\r") ? text.substring(0, text.length() - 1) : text;
      }
      at = 0;
      end = input.read(buffer, 0, buffer.length);
      if (end < 0) {
        end = 0;
        throw new EOFException("the member has ended the stream");
      }
    }
  }
}
