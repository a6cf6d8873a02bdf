package io.meridian.config;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;

/** Sends requests to one member at a time, and to the next one after a failure. */
final class Members implements AutoCloseable {
  /** A request that can be sent again to another member. */
  record Request(String method, String path, Map<String, String> headers, byte[] body) {
    static Request get(String path) {
      return new Request("GET", path, Map.of(), new byte[0]);
    }

    static Request json(String method, String path, Object body) {
      byte[] text = Json.write(body).getBytes(StandardCharsets.UTF_8);
      return new Request(method, path, Map.of("Content-Type", "application/json"), text);
    }
  }

  /** A complete answer. */
  record Answer(Map<String, String> headers, String body) {}

  /** The time limit of a request with all its attempts. */
  static final long REQUEST_MILLIS = 10_000;

  /** The time limit for the answer of one member. Then another one is asked. */
  static final long ATTEMPT_MILLIS = 2_500;

  /** Less time is not divided between members. */
  private static final long SHORTEST_ATTEMPT_MILLIS = 500;

  private static final long LONGEST_PAUSE_MILLIS = 2_000;
  private static final int BODY_BYTES_MAX = 128 << 20;
  private static final int IDLE_MAX = 8;

  final Credentials credentials;
  final EpochCheck epoch = new EpochCheck();
  private final Settings settings;
  private final Deque<Connection> idle = new ArrayDeque<>();
  private final Set<Connection> open = new HashSet<>();
  private int preferred;
  private long silentSinceNanos;
  private boolean isSilent;
  private boolean isClosed;

  Members(Settings settings, Credentials credentials) {
    this.settings = settings;
    this.credentials = credentials;
    preferred = ThreadLocalRandom.current().nextInt(settings.endpoints().size());
  }

  /** A successful response of one member, whose body is read by the caller. */
  final class Stream implements AutoCloseable {
    final InputStream body;
    final Map<String, String> headers;

    /** The generation of the cluster. */
    final long generation;

    private final Connection connection;
    private final int member;

    private Stream(Connection connection, Connection.Head head, long generation, int member) {
      this.connection = connection;
      this.generation = generation;
      this.member = member;
      headers = head.headers();
      body = connection.body();
    }

    /** Limits the time for the next reads. */
    void limit(long millis) {
      connection.limit(millis);
    }

    /** Reads the whole body. */
    String text() {
      try {
        return Members.text(body);
      } catch (IOException error) {
        leave();
        throw new MeridianException(MeridianException.UNAVAILABLE, connection.endpoint + " has not answered completely: " + error, error);
      }
    }

    /** Ends a read of another thread. */
    void abort() {
      connection.close();
    }

    /** Lets the next request go to another member. */
    void leave() {
      Members.this.leave(member);
    }

    /** Whether the stream has to start again, with a new token or certificate, or at a restored cluster. */
    boolean isReplaced() {
      return credentials.current().generation() != connection.credentials || epoch.generation() != generation;
    }

    @Override
    public void close() {
      release(connection);
    }
  }

  private synchronized int preferred() {
    if (!isSilent) {
      isSilent = true;
      silentSinceNanos = System.nanoTime();
    }
    return preferred;
  }

  private synchronized void leave(int failed) {
    if (preferred == failed) {
      preferred = (failed + 1) % settings.endpoints().size();
    }
  }

  private synchronized void answered() {
    isSilent = false;
  }

  /** How long requests have been waiting for any member. */
  synchronized long silentMillis() {
    return isSilent ? (System.nanoTime() - silentSinceNanos) / 1_000_000 : 0;
  }

  private Connection connection(URI endpoint, Credentials.Snapshot used, boolean isNew, long millis) throws IOException {
    synchronized (this) {
      if (isClosed) {
        throw new MeridianException(MeridianException.CLOSED, "the client is closed");
      }
      while (!isNew && !idle.isEmpty()) {
        Connection found = idle.pop();
        if (found.endpoint.equals(endpoint) && found.credentials == used.generation() && !found.isIdleTooLong()) {
          found.limit(millis);
          return found;
        }
        open.remove(found);
        found.close();
      }
    }
    Connection opened = new Connection(endpoint, used.tls(), used.generation(), millis);
    synchronized (this) {
      open.add(opened);
      if (isClosed) {
        opened.close();
      }
    }
    return opened;
  }

  private synchronized void forgetIdle() {
    for (Connection one : idle) {
      open.remove(one);
      one.close();
    }
    idle.clear();
  }

  private synchronized void release(Connection connection) {
    if (connection.isReusable() && idle.size() < IDLE_MAX && !isClosed) {
      idle.push(connection);
    } else {
      open.remove(connection);
      connection.close();
    }
  }

  /**
   * Sends a request to the preferred member once. Unsuccessful answers are exceptions. After an error that another member may not have,
   * the next request goes to that one.
   */
  Stream open(Request request, long millis) {
    Credentials.Snapshot used = credentials.current();
    int member = preferred();
    URI endpoint = settings.endpoints().get(member);
    StringBuilder headers = new StringBuilder("User-Agent: meridian-java/").append(MeridianClient.VERSION).append("\r\n");
    request.headers().forEach((name, value) -> headers.append(name).append(": ").append(value).append("\r\n"));
    if (!used.token().isEmpty()) {
      headers.append("Authorization: Bearer ").append(used.token()).append("\r\n");
    }
    if (!settings.tenant().isEmpty()) {
      headers.append("Meridian-Tenant: ").append(settings.tenant()).append("\r\n");
    }
    if (settings.allowsMasked()) {
      headers.append("Meridian-Masks: true\r\n");
    }
    headers.append(epoch.headers());
    for (boolean isNew = false; ; isNew = true) {
      Connection connection = null;
      try {
        connection = connection(endpoint, used, isNew, millis);
        Connection.Head head = connection.send(request.method(), request.path(), headers.toString(), request.body());
        return accepted(connection, head, member);
      } catch (IOException error) {
        if (error instanceof SocketTimeoutException) {
          // The others to the same host would not answer either.
          forgetIdle();
        }
        // A silent member would use the time for the others.
        boolean wasIdle = connection != null && connection.wasUsed() && !(error instanceof SocketTimeoutException);
        if (connection != null) {
          release(connection);
        }
        // The member may have closed an idle connection meanwhile.
        if (!wasIdle || isNew) {
          leave(member);
          throw new MeridianException(MeridianException.UNAVAILABLE, endpoint + " does not answer: " + error, error);
        }
      }
    }
  }

  private Stream accepted(Connection connection, Connection.Head head, int member) throws IOException {
    try {
      long generation = epoch.check(head.headers().get(EpochCheck.EPOCH), head.headers().get(EpochCheck.CLUSTER));
      // A redirect is the answer of a proxy or a login page. The token must not follow it.
      if (head.status() >= 300) {
        throw MeridianException.ofAnswer(head.status(), text(connection.body())).withRetryAfter(head.headers().get("retry-after"));
      }
      answered();
      return new Stream(connection, head, generation, member);
    } catch (MeridianException error) {
      release(connection);
      if (error.isLasting()) {
        answered();
      } else {
        leave(member);
      }
      throw error;
    }
  }

  private static String text(InputStream body) throws IOException {
    ByteArrayOutputStream text = new ByteArrayOutputStream();
    byte[] part = new byte[16 << 10];
    for (int count = body.read(part, 0, part.length); count >= 0; count = body.read(part, 0, part.length)) {
      text.write(part, 0, count);
      if (text.size() > BODY_BYTES_MAX) {
        throw new IOException("the answer has more than " + BODY_BYTES_MAX + " bytes");
      }
    }
    return text.toString(StandardCharsets.UTF_8);
  }

  /** Sends a request until a member answers it. All requests of this client can be repeated. */
  Answer send(Request request, long millis) {
    long deadline = System.nanoTime() + millis * 1_000_000;
    boolean hasNewToken = false;
    int count = settings.endpoints().size();
    for (int failures = 1; ; failures++) {
      long left = (deadline - System.nanoTime()) / 1_000_000;
      // Leaves time to ask another member, also if the caller has little of it.
      long limit = count > 1 && left >= SHORTEST_ATTEMPT_MILLIS ? left / 2 : left;
      try (Stream found = open(request, Math.max(1, Math.min(ATTEMPT_MILLIS, limit)))) {
        // A large document on a slow network needs longer than an attempt.
        found.limit(Math.max(1, (deadline - System.nanoTime()) / 1_000_000));
        return new Answer(found.headers, found.text());
      } catch (MeridianException error) {
        if (error.status() == 401 && !hasNewToken) {
          hasNewToken = true;
          credentials.expire();
          continue;
        }
        boolean isOwn = error.code().equals(MeridianException.INVALID_SETTINGS) || error.code().equals(MeridianException.CLOSED);
        // Every other member is asked once before the first pause, unless the member asks for one.
        long pause = error.requestedPauseMillis() + (failures < count ? 0 : pauseMillis(failures - count));
        left = (deadline - System.nanoTime()) / 1_000_000;
        if (isOwn || error.isLasting()) {
          throw error;
        }
        if (left <= pause || !pause(pause)) {
          throw unavailable(error);
        }
      }
    }
  }

  /** Names all addresses, because a wrong one is the most frequent reason. */
  MeridianException unavailable(MeridianException last) {
    if (last.status() != 0 || !last.code().equals(MeridianException.UNAVAILABLE)) {
      return last;
    }
    String addresses = settings.endpoints().stream().map(URI::toString).collect(Collectors.joining(", "));
    return new MeridianException(
        MeridianException.UNAVAILABLE,
        "no member answered at " + addresses + "; the last error: " + (last.getCause() == null ? last.getMessage() : last.getCause()),
        "check the addresses in MERIDIAN_ENDPOINTS, and that a member or `meridian agent` runs there",
        0,
        last.getCause());
  }

  /** A random pause, so that many programs do not repeat their requests at the same time. */
  static long pauseMillis(int failures) {
    long limit = Math.min(25L << Math.min(Math.max(failures, 0), 7), LONGEST_PAUSE_MILLIS);
    return ThreadLocalRandom.current().nextLong(limit);
  }

  /** Returns false if the thread was interrupted. */
  private static boolean pause(long millis) {
    try {
      Thread.sleep(millis);
      return true;
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
      return false;
    }
  }

  /** Closes all connections, also those that are being read. */
  @Override
  public synchronized void close() {
    isClosed = true;
    open.forEach(Connection::close);
    open.clear();
    idle.clear();
  }
}
