import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.grpc.netty.GrpcSslContexts;
import io.vertx.core.json.JsonArray;
import io.vertx.core.json.JsonObject;
import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/** The driver of jetcd; drivers.py describes its commands. */
public final class Driver {
  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static JsonObject tour(Client client, String name) {
    KV kv = client.getKVClient();
    ByteSequence key = bytes(name);
    long revision = kv.put(key, bytes("1")).join().getHeader().getRevision();
    String read = kv.get(key).join().getKvs().get(0).getValue().toString(UTF_8);
    JsonObject answer = new JsonObject().put("read", read);

    CompletableFuture<ByteSequence> watched = new CompletableFuture<>();
    Watch.Listener listener = Watch.listener(
        response -> response.getEvents().forEach(event -> watched.complete(event.getKeyValue().getValue())),
        (Throwable error) -> watched.completeExceptionally(error));
    WatchOption afterPut = WatchOption.builder().withRevision(revision + 1).build();
    try (Watch.Watcher watcher = client.getWatchClient().watch(key, afterPut, listener)) {
      Cmp isFirst = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.value(bytes("1")));
      JsonArray swapped = new JsonArray();
      while (swapped.size() < 2) {
        swapped.add(kv.txn().If(isFirst).Then(Op.put(key, bytes("2"), PutOption.DEFAULT)).commit().join().isSucceeded());
      }
      answer.put("swapped", swapped).put("watched", watched.join().toString(UTF_8));
    }

    long lease = client.getLeaseClient().grant(60).join().getID();
    ByteSequence leasedKey = bytes(name + "/leased");
    kv.put(leasedKey, bytes("1"), PutOption.builder().withLeaseId(lease).build()).join();
    answer.put("renewed", client.getLeaseClient().keepAliveOnce(lease).join().getTTL());
    JsonArray leased = new JsonArray().add(kv.get(leasedKey).join().getCount() == 1);
    client.getLeaseClient().revoke(lease).join();
    return answer.put("leased", leased.add(kv.get(leasedKey).join().getCount() == 1));
  }

  /** The calls of one command {@code load}. */
  private static final class Load {
    private final AtomicLong succeeded = new AtomicLong();
    private final AtomicLong failed = new AtomicLong();
    private final AtomicReference<String> failure = new AtomicReference<>();
    private final long began = System.nanoTime();
    private final KV kv;
    private final ByteSequence key;
    /** Null for a get. */
    private final ByteSequence value;

    Load(KV kv, JsonObject call) {
      this.kv = kv;
      key = bytes(call.getString("key"));
      value = call.containsKey("value") ? bytes(call.getString("value")) : null;
    }

    private double elapsed() {
      return (System.nanoTime() - began) / 1e9;
    }

    private CompletableFuture<Long> once() {
      CompletableFuture<?> call = value == null ? kv.get(key) : kv.put(key, value);
      return call.orTimeout(10, TimeUnit.SECONDS).handle((result, error) -> {
        if (error == null) {
          return succeeded.incrementAndGet();
        }
        failure.compareAndSet(null, error.toString());
        return failed.incrementAndGet();
      });
    }

    private void loop(double seconds, CompletableFuture<Void> ended) {
      if (elapsed() < seconds) {
        once().thenRun(() -> loop(seconds, ended));
      } else {
        ended.complete(null);
      }
    }

    JsonObject run(JsonObject command) {
      double seconds = command.getDouble("seconds", 0.0);
      double rate = command.getDouble("rate", 0.0);
      List<CompletableFuture<?>> running = new ArrayList<>();
      for (int number = 0; number < command.getInteger("total", 0); number++) {
        running.add(once());
      }
      for (int number = 0; number < command.getInteger("at_once", 0); number++) {
        CompletableFuture<Void> ended = new CompletableFuture<>();
        running.add(ended);
        loop(seconds, ended);
      }

      List<CompletableFuture<Double>> delays = new ArrayList<>();
      for (int number = 0; number < Math.round(rate * seconds); number++) {
        double due = number / rate;
        while (elapsed() < due) {
          LockSupport.parkNanos((long) ((due - elapsed()) * 1e9));
        }
        delays.add(once().thenApply(count -> elapsed() - due));
      }

      running.forEach(CompletableFuture::join);
      return new JsonObject()
          .put("delays", new JsonArray(delays.stream().map(CompletableFuture::join).toList()))
          .put("succeeded", succeeded.get())
          .put("failed", failed.get())
          .put("failure", failure.get())
          .put("seconds", elapsed());
    }
  }

  public static void main(String[] arguments) throws Exception {
    Client client = Client.builder()
        .endpoints(System.getenv("DRIVER_ENDPOINTS").split(","))
        .sslContext(GrpcSslContexts.forClient().trustManager(new File(System.getenv("DRIVER_CA"))).build())
        // Without this, jetcd expects a certificate for the name of its own resolver.
        .authority("127.0.0.1")
        .user(bytes(System.getenv("DRIVER_USER")))
        .password(bytes(System.getenv("DRIVER_PASSWORD")))
        .build();

    try (client; BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8))) {
      for (String line = input.readLine(); line != null; line = input.readLine()) {
        JsonObject command = new JsonObject(line);
        JsonObject answer = command.getString("command").equals("tour")
            ? tour(client, command.getString("key"))
            : new Load(client.getKVClient(), command.getJsonArray("calls").getJsonObject(0)).run(command);
        System.out.println(answer.put("n", command.getValue("n")).encode());
      }
    }
  }
}
