package io.meridian.config;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;

/**
 * The sockets of a {@link FakeMember}: one request for each connection, on a thread of its own.
 *
 * <p>The HTTP server of the JDK is a module that every program would then need.
 */
final class FakeServer implements AutoCloseable {
  /** A request. Its path is decoded and has no parameters. */
  record Request(String path, String body, boolean asksForFlags) {}

  /** Writes an answer, which ends with the connection. */
  interface Service {
    void answer(Request request, OutputStream output) throws IOException;
  }

  private static final String LENGTH = "content-length:";

  private final ServerSocket listener;
  private final Set<Socket> connections = ConcurrentHashMap.newKeySet();
  private final ExecutorService threads =
      Executors.newCachedThreadPool(
          task -> {
            Thread thread = new Thread(task, "fake-meridian-member");
            thread.setDaemon(true);
            return thread;
          });

  FakeServer() {
    try {
      listener = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"));
    } catch (IOException error) {
      throw new UncheckedIOException("the fake member cannot listen on this host", error);
    }
  }

  String url() {
    return "http://127.0.0.1:" + listener.getLocalPort();
  }

  void start(Service service) {
    threads.execute(
        () -> {
          try {
            while (true) {
              Socket connection = listener.accept();
              connections.add(connection);
              threads.execute(() -> serve(connection, service));
            }
          } catch (IOException | RejectedExecutionException closed) {
            closeConnections();
          }
        });
  }

  private void serve(Socket connection, Service service) {
    try (connection) {
      connection.setTcpNoDelay(true);
      service.answer(read(new BufferedInputStream(connection.getInputStream())), connection.getOutputStream());
    } catch (IOException closed) {
      // The client or the test has ended.
    } finally {
      connections.remove(connection);
    }
  }

  private static Request read(InputStream input) throws IOException {
    String path = URI.create(line(input).split(" ")[1]).getPath();
    int length = 0;
    boolean asksForFlags = false;
    for (String header = line(input); !header.isEmpty(); header = line(input)) {
      asksForFlags |= header.startsWith("Meridian-Flags:");
      if (header.toLowerCase(Locale.ROOT).startsWith(LENGTH)) {
        length = Integer.parseInt(header.substring(LENGTH.length()).strip());
      }
    }
    return new Request(path, new String(input.readNBytes(length), StandardCharsets.UTF_8), asksForFlags);
  }

  private static String line(InputStream input) throws IOException {
    ByteArrayOutputStream line = new ByteArrayOutputStream();
    for (int c = input.read(); c != '\n'; c = input.read()) {
      if (c < 0) {
        throw new EOFException();
      }
      line.write(c);
    }
    return line.toString(StandardCharsets.UTF_8).strip();
  }

  /** Begins an answer. Each of the headers ends with a line break. */
  static void send(OutputStream output, int status, String headers, String body) throws IOException {
    String answer = "HTTP/1.1 " + status + " \r\nConnection: close\r\nMeridian-Cluster: 0\r\n" + headers + "\r\n" + body;
    output.write(answer.getBytes(StandardCharsets.UTF_8));
  }

  private void closeConnections() {
    connections.forEach(FakeServer::close);
  }

  private static void close(Closeable socket) {
    try {
      socket.close();
    } catch (IOException alreadyClosed) {
      // There is nothing left to close.
    }
  }

  @Override
  public void close() {
    close(listener);
    threads.shutdownNow();
    closeConnections();
  }
}
