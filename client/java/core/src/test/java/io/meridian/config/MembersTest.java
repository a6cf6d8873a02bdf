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
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class MembersTest {
  private static Socket answerOnce(ServerSocket member) {
    return answerOnce(member, "200 OK\r\nMeridian-Cluster: 1");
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
      CompletableFuture<Socket> answered =
          CompletableFuture.supplyAsync(() -> answerOnce(member, "429 Busy\r\nMeridian-Cluster: 1\r\nRetry-After: 20"));
      Request request = Request.get("/");
      MeridianException refused = assertThrows(MeridianException.class, () -> client.members().send(request, Members.REQUEST_MILLIS));
      answered.join().close();
      // A repetition would get no answer, and end with another error.
      assertEquals(429, refused.status());
      assertEquals(429, assertThrows(MeridianException.class, () -> client.members().send(request, 100)).status());
    }
  }

  @Test
  void aBusyMemberIsSkippedAndARateLimitStopsAllButLeases() {
    Rotation rotation = new Rotation(new Ranking(2, member -> {}));
    int busy = rotation.choose(false);
    rotation.refused(busy, new MeridianException("NO_LEADER", "", "", 503, null), "20");
    rotation.leave(rotation.choose(false));
    assertEquals(1 - busy, rotation.choose(false));
    assertEquals(0, rotation.requestedPauseMillis());
    rotation.refused(busy, new MeridianException("RATE_EXCEEDED", "", "", 429, null), "30");
    assertEquals("RATE_EXCEEDED", assertThrows(MeridianException.class, () -> rotation.choose(false)).code());
    assertTrue(rotation.requestedPauseMillis() > 20_000 && rotation.choose(true) >= 0);
  }

  @Test
  void answersWithoutOwnHeadersNeedTheFormOfAnOlderAgent() {
    Map<String, String> json = Map.of("content-type", "application/json");
    Request secret = Secret.request("shop/db");
    assertTrue(Answers.hasOwnForm(secret, new Connection.Head(200, json), "{\"value\": \"\"}"));
    assertTrue(Answers.hasOwnForm(secret, new Connection.Head(404, json), "{\"code\": \"NOT_SERVED\"}"));
    assertFalse(Answers.hasOwnForm(secret, new Connection.Head(404, json), "{\"code\": 404}"));
    assertFalse(Answers.hasOwnForm(secret, new Connection.Head(200, json), "{\"status\": \"maintenance\"}"));
    assertFalse(Answers.hasOwnForm(Request.get("/v1/config/shop/limits"), new Connection.Head(200, json), "{}"));
  }

  @Test
  void aMemberThatBecomesSilentIsNotAskedTwice() throws Exception {
    try (ServerSocket member = new ServerSocket(0, 2, InetAddress.getLoopbackAddress());
        MeridianClient client =
            MeridianClient.builder().endpoints("http://127.0.0.1:" + member.getLocalPort()).instance("-").build()) {
      CompletableFuture<Socket> answered = CompletableFuture.supplyAsync(() -> answerOnce(member));
      Request request = Request.get("/");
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
