package io.meridian.config;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.EOFException;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;

/**
 * An HTTP/1.1 connection with one member, for one request after another.
 *
 * <p>{@code java.net.http} has no time limit for the next bytes of a stream, and can neither ping nor replace a frozen HTTP/2
 * connection. Here, {@link #close} ends a blocked read at once.
 */
final class Connection implements Closeable {
  /** The part of the answer before its body. */
  record Head(int status, Map<String, String> headers) {}

  private static final int LINE_BYTES_MAX = 64 << 10;
  private static final int HEADERS_MAX = 200;
  private static final int CONNECT_MILLIS = 2_000;

  final URI endpoint;
  final long credentials;
  private final Socket socket;
  private final InputStream input;
  private final OutputStream output;
  private volatile long deadlineNanos;

  /** If positive, the time limit of each read, in place of the deadline. */
  private volatile long silenceMillis;

  private long idleSinceNanos;
  private Body body;

  /** Opens a connection. The time limit is that of {@link #limit}. */
  Connection(URI endpoint, SSLContext tls, long credentials, long millis) throws IOException {
    this.endpoint = endpoint;
    this.credentials = credentials;
    limit(millis);
    boolean isEncrypted = endpoint.getScheme().equals("https");
    int port = endpoint.getPort() >= 0 ? endpoint.getPort() : isEncrypted ? 443 : 80;
    Proxies.HttpProxy proxy = Proxies.of(endpoint, System::getenv);
    Socket plain = new Socket();
    socket = plain;
    int connectMillis = (int) Math.max(1, Math.min(CONNECT_MILLIS, millis));
    try {
      plain.connect(proxy == null ? new InetSocketAddress(host(), port) : proxy.address(), connectMillis);
      plain.setTcpNoDelay(true);
      plain.setSoTimeout(connectMillis);
      if (proxy != null) {
        connectThrough(plain, endpoint.getHost() + ":" + port, proxy.login());
      }
      Socket used = isEncrypted ? encrypted(plain, tls, port) : plain;
      input = new BufferedInputStream(new TimedInput(used), 16 << 10);
      output = used.getOutputStream();
    } catch (IOException | RuntimeException error) {
      plain.close();
      throw error;
    }
  }

  /** The host without the brackets of IPv6. */
  private String host() {
    return endpoint.getHost().replaceAll("[\\[\\]]", "");
  }

  private Socket encrypted(Socket plain, SSLContext tls, int port) throws IOException {
    SSLSocket socket = (SSLSocket) tls.getSocketFactory().createSocket(plain, host(), port, true);
    SSLParameters parameters = socket.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    socket.setSSLParameters(parameters);
    socket.startHandshake();
    return socket;
  }

  /** Asks a proxy for a connection to an address. */
  private static void connectThrough(Socket proxy, String address, String login) throws IOException {
    String encoded = Base64.getEncoder().encodeToString(login.getBytes(StandardCharsets.UTF_8));
    String authorization = login.isEmpty() ? "" : "Proxy-Authorization: Basic " + encoded + "\r\n";
    String request = "CONNECT " + address + " HTTP/1.1\r\nHost: " + address + "\r\n" + authorization + "\r\n";
    proxy.getOutputStream().write(request.getBytes(StandardCharsets.US_ASCII));
    // Byte by byte, because what follows belongs to TLS.
    Head head = head(proxy.getInputStream());
    if (head.status() != 200) {
      throw new IOException("the proxy answers with status " + head.status());
    }
  }

  /** Limits the time for all following reads. */
  void limit(long millis) {
    deadlineNanos = System.nanoTime() + millis * 1_000_000;
    silenceMillis = 0;
  }

  /** Limits the time without data. What has arrived while the program was paused is read without waiting. */
  void limitSilence(long millis) {
    silenceMillis = millis;
  }

  /** Sends a request and reads the head of the answer. Headers end with a line break. */
  Head send(String method, String path, String headers, byte[] content) throws IOException {
    body = null;
    StringBuilder head = new StringBuilder(method).append(' ').append(endpoint.getRawPath()).append(path).append(" HTTP/1.1\r\n");
    head.append("Host: ").append(endpoint.getRawAuthority()).append("\r\n").append(headers);
    if (content.length > 0 || !method.equals("GET")) {
      head.append("Content-Length: ").append(content.length).append("\r\n");
    }
    ByteArrayOutputStream request = new ByteArrayOutputStream();
    request.writeBytes(head.append("\r\n").toString().getBytes(StandardCharsets.UTF_8));
    request.writeBytes(content);
    output.write(request.toByteArray());
    output.flush();
    Head found = head(input);
    while (found.status() / 100 == 1) {
      found = head(input);
    }
    body = new Body(input, found);
    return found;
  }

  /** The body of the last answer. */
  InputStream body() {
    return body;
  }

  /** Whether the connection has answered an earlier request. */
  boolean wasUsed() {
    return idleSinceNanos != 0;
  }

  /** Whether the answer was read completely and the member keeps the connection open. */
  boolean isReusable() {
    idleSinceNanos = System.nanoTime();
    return body != null && body.isComplete() && !body.endsConnection;
  }

  /** Members and proxies close idle connections after some time. */
  boolean isIdleTooLong() {
    return System.nanoTime() - idleSinceNanos > 15_000_000_000L;
  }

  @Override
  public void close() {
    try {
      // Not the encrypted socket: its method waits for a blocked read.
      socket.close();
    } catch (IOException alreadyClosed) {
      // There is nothing left to close.
    }
  }

  private static Head head(InputStream input) throws IOException {
    String status = line(input);
    if (!status.startsWith("HTTP/1.") || status.length() < 12) {
      throw new IOException("the answer is not HTTP/1.1");
    }
    Map<String, String> headers = new HashMap<>();
    for (String line = line(input); !line.isEmpty(); line = line(input)) {
      int colon = line.indexOf(':');
      if (colon < 0 || headers.size() > HEADERS_MAX) {
        throw new IOException("the answer has invalid headers");
      }
      headers.put(line.substring(0, colon).toLowerCase(Locale.ROOT), line.substring(colon + 1).strip());
    }
    try {
      return new Head(Integer.parseInt(status.substring(9, 12)), headers);
    } catch (NumberFormatException invalid) {
      throw new IOException("the answer has no status", invalid);
    }
  }

  private static String line(InputStream input) throws IOException {
    StringBuilder line = new StringBuilder(64);
    for (int c = input.read(); c != '\n'; c = input.read()) {
      if (c < 0) {
        throw new EOFException("the member has closed the connection");
      }
      if (line.length() > LINE_BYTES_MAX) {
        throw new IOException("the answer has a line that is too long");
      }
      line.append((char) c);
    }
    return line.toString().stripTrailing();
  }

  /** Applies the time limit to each read. */
  private final class TimedInput extends FilterInputStream {
    private final Socket timed;

    TimedInput(Socket timed) throws IOException {
      super(timed.getInputStream());
      this.timed = timed;
    }

    @Override
    public int read(byte[] target, int offset, int length) throws IOException {
      long millis = silenceMillis > 0 ? silenceMillis : (deadlineNanos - System.nanoTime()) / 1_000_000;
      if (millis <= 0) {
        throw new SocketTimeoutException("no answer in time");
      }
      timed.setSoTimeout((int) millis);
      return super.read(target, offset, length);
    }
  }

  /** A body that ends after its length, its last chunk, or with the connection. */
  private static final class Body extends InputStream {
    private final InputStream input;
    private final boolean isChunked;
    private final boolean endsConnection;
    private long left;
    private boolean hasEnded;

    Body(InputStream input, Head head) throws IOException {
      this.input = input;
      Map<String, String> headers = head.headers();
      isChunked = "chunked".equalsIgnoreCase(headers.get("transfer-encoding"));
      String length = headers.get("content-length");
      boolean isEmpty = head.status() == 204 || head.status() == 304;
      boolean isUnknown = !isChunked && length == null && !isEmpty;
      endsConnection = isUnknown || "close".equalsIgnoreCase(headers.get("connection"));
      try {
        left = isEmpty || isChunked ? 0 : isUnknown ? Long.MAX_VALUE : Long.parseLong(length);
      } catch (NumberFormatException invalid) {
        throw new IOException("the answer has an invalid length", invalid);
      }
      hasEnded = left == 0 && !isChunked;
    }

    boolean isComplete() {
      return hasEnded;
    }

    @Override
    public int read() throws IOException {
      byte[] one = new byte[1];
      return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
    }

    @Override
    public int read(byte[] target, int offset, int length) throws IOException {
      if (length == 0) {
        return 0;
      }
      if (left == 0 && !hasEnded) {
        nextChunk();
      }
      if (hasEnded) {
        return -1;
      }
      int count = input.read(target, offset, (int) Math.min(length, left));
      if (count < 0) {
        if (left < Long.MAX_VALUE / 2 || isChunked) {
          throw new EOFException("the member has closed the connection");
        }
        hasEnded = true;
        return -1;
      }
      left -= count;
      if (left == 0 && isChunked) {
        line(input);
      } else {
        hasEnded = left == 0;
      }
      return count;
    }

    private void nextChunk() throws IOException {
      String size = line(input).split(";", 2)[0].strip();
      try {
        left = Long.parseLong(size, 16);
      } catch (NumberFormatException invalid) {
        throw new IOException("the answer has an invalid chunk", invalid);
      }
      if (left == 0) {
        while (!line(input).isEmpty()) {
          // Trailers have no meaning here.
        }
        hasEnded = true;
      }
    }
  }
}
