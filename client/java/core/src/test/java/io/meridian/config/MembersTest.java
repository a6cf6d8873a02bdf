package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class MembersTest {
  private static Socket answerOnce(ServerSocket member) {
    return answerOnce(member, "200 OK");
  }

  private static Socket answerOnce(ServerSocket member, String head) {
    try {
      Socket connection = member.accept();
      connection.getOutputStream().write(("HTTP/1.1 " + head + "\r\nContent-Length: 2\r\n\r\n{}").getBytes(StandardCharsets.US_ASCII));
      return connection;
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  @Test
  void aRefusedRequestIsNotRepeatedBeforeItsTime() throws Exception {
    try (ServerSocket member = new ServerSocket(0, 2, InetAddress.getLoopbackAddress());
        MeridianClient client =
            MeridianClient.builder().endpoints("http://127.0.0.1:" + member.getLocalPort()).instance("-").build()) {
      CompletableFuture<Socket> answered = CompletableFuture.supplyAsync(() -> answerOnce(member, "429 Busy\r\nRetry-After: 20"));
      Members.Request request = Members.Request.get("/");
      MeridianException refused = assertThrows(MeridianException.class, () -> client.members().send(request, Members.REQUEST_MILLIS));
      answered.join().close();
      // A repetition would get no answer, and end with another error.
      assertEquals(429, refused.status());
      assertTrue(refused.requestedPauseMillis() >= 20_000);
    }
  }

  @Test
  void aMemberThatBecomesSilentIsNotAskedTwice() throws Exception {
    try (ServerSocket member = new ServerSocket(0, 2, InetAddress.getLoopbackAddress());
        MeridianClient client =
            MeridianClient.builder().endpoints("http://127.0.0.1:" + member.getLocalPort()).instance("-").build()) {
      CompletableFuture<Socket> answered = CompletableFuture.supplyAsync(() -> answerOnce(member));
      Members.Request request = Members.Request.get("/");
      assertEquals("{}", client.members().send(request, Members.REQUEST_MILLIS).body());
      try (Socket connection = answered.join()) {
        assertThrows(MeridianException.class, () -> client.members().open(request, 50));
        // Another connection would wait here.
        member.setSoTimeout(1);
        assertThrows(SocketTimeoutException.class, member::accept);
        assertFalse(connection.isClosed());
      }
    }
  }
}
