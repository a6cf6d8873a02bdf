package io.meridian.config.benchmark;

import com.launchdarkly.logging.Logs;
import com.launchdarkly.sdk.LDContext;
import com.launchdarkly.sdk.server.Components;
import com.launchdarkly.sdk.server.LDClient;
import com.launchdarkly.sdk.server.LDConfig;
import com.launchdarkly.sdk.server.integrations.FileData;
import dev.openfeature.sdk.Client;
import dev.openfeature.sdk.MutableContext;
import dev.openfeature.sdk.OpenFeatureAPI;
import io.meridian.config.ConfigScope;
import io.meridian.config.MeridianClient;
import io.meridian.config.openfeature.MeridianFlags;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * Compares the processor time of a flag with five rules with that of LaunchDarkly's SDK, which reads the same rules from a file. Every
 * evaluation has another user, builds its context, passes four rules, and is decided by the percentage of the fifth.
 *
 * <pre>
 *   mvn -f client/java -Pbenchmark -DskipTests package
 *   java -cp 'client/java/benchmark/target/lib/*' io.meridian.config.benchmark.FlagBenchmark target/debug/meridian
 * </pre>
 */
public final class FlagBenchmark {
  private record Candidate(String name, Predicate<String> isOn) {}

  private static final int USERS = 100_000;
  private static final int ROUNDS = 7;

  private static final String MERIDIAN =
      """
      {"flags": {"basket": {"variants": {"on": true, "off": false}, "default": "off", "rules": [
        {"name": "staff", "if": {"attribute": "email", "endsWith": "@example.com"}, "serve": "on"},
        {"name": "plan", "if": {"attribute": "plan", "equals": "enterprise"}, "serve": "on"},
        {"name": "countries", "if": {"attribute": "country", "in": ["AT", "CH", "LI"]}, "serve": "off"},
        {"name": "seats", "if": {"attribute": "seats", ">=": 100}, "serve": "on"},
        {"name": "rollout", "if": {"attribute": "plan", "equals": "free"}, "split": [["on", 30], ["off", 70]]}]}}}""";

  private static final String LAUNCH_DARKLY =
      """
      {"flags": {"basket": {"key": "basket", "version": 1, "on": true, "salt": "basket", "variations": [true, false],
        "offVariation": 1, "fallthrough": {"variation": 1}, "rules": [
        {"id": "staff", "clauses": [{"attribute": "email", "op": "endsWith", "values": ["@example.com"]}], "variation": 0},
        {"id": "plan", "clauses": [{"attribute": "plan", "op": "in", "values": ["enterprise"]}], "variation": 0},
        {"id": "countries", "clauses": [{"attribute": "country", "op": "in", "values": ["AT", "CH", "LI"]}], "variation": 1},
        {"id": "seats", "clauses": [{"attribute": "seats", "op": "greaterThanOrEqual", "values": [100]}], "variation": 0},
        {"id": "rollout", "clauses": [{"attribute": "plan", "op": "in", "values": ["free"]}],
         "rollout": {"variations": [{"variation": 0, "weight": 30000}, {"variation": 1, "weight": 70000}]}}]}}}""";

  private static final ThreadMXBean CLOCK = ManagementFactory.getThreadMXBean();
  private static long nextUser;

  private FlagBenchmark() {}

  /** The argument is the program {@code meridian}, which runs a member until the outage is measured. */
  public static void main(String[] arguments) throws Exception {
    Path folder = Files.createTempDirectory("meridian-benchmark");
    String url = freeAddress();
    Process member =
        start(arguments[0], "server", "--data-dir=" + folder.resolve("data"),
            "--listen-client-urls=" + url, "--listen-peer-urls=" + freeAddress());
    try (MeridianClient client = MeridianClient.connect(url); LDClient other = launchDarkly(folder)) {
      client.kv().get("the member is ready");
      Path file = Files.writeString(folder.resolve("flags.json"), MERIDIAN);
      run(arguments[0], "--endpoints=" + url, "app", "create", "shop");
      run(arguments[0], "--endpoints=" + url, "config", "set", "shop/flags", "--file=" + file);
      ConfigScope shop = client.config("shop");
      OpenFeatureAPI.getInstance().setProviderAndWait(MeridianFlags.provider(shop));
      List<Candidate> candidates = candidates(other, shop, OpenFeatureAPI.getInstance().getClient());
      compare(candidates);
      print("connected", candidates, compare(candidates));
      member.destroyForcibly().waitFor();
      while (!shop.flags().isStale()) {
        Thread.sleep(50);
      }
      print("while the member is away", candidates, compare(candidates));
    } finally {
      member.destroyForcibly().waitFor();
      try (Stream<Path> files = Files.walk(folder)) {
        files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
      }
    }
  }

  private static List<Candidate> candidates(LDClient other, ConfigScope shop, Client openFeature) {
    String email = "ann@example.org";
    return List.of(
        new Candidate(
            "LaunchDarkly",
            user -> other.boolVariation(
                "basket",
                    LDContext.builder(user).set("email", email).set("plan", "free").set("country", "DE").set("seats", 5).build(), false)),
        new Candidate(
            "Meridian",
            user -> (Boolean) shop.evaluate(
                "basket", Map.of("targetingKey", user, "email", email, "plan", "free", "country", "DE", "seats", 5)).value()),
        new Candidate(
            "Meridian through OpenFeature",
            user -> openFeature.getBooleanValue(
                "basket", false, new MutableContext(user).add("email", email).add("plan", "free").add("country", "DE").add("seats", 5))));
  }

  /** Returns the median nanoseconds of each candidate. They take turns, so that other load affects all of them. */
  private static double[] compare(List<Candidate> candidates) {
    double[][] nanos = new double[candidates.size()][ROUNDS];
    for (int round = 0; round < ROUNDS; round++) {
      for (int at = 0; at < candidates.size(); at++) {
        nanos[at][round] = measure(candidates.get(at));
      }
    }
    return Arrays.stream(nanos).mapToDouble(times -> Arrays.stream(times).sorted().toArray()[ROUNDS / 2]).toArray();
  }

  private static double measure(Candidate candidate) {
    String[] users = new String[USERS];
    Arrays.setAll(users, at -> "user-" + nextUser++);
    int on = 0;
    long start = CLOCK.getCurrentThreadCpuTime();
    for (String user : users) {
      on += candidate.isOn().test(user) ? 1 : 0;
    }
    long nanos = CLOCK.getCurrentThreadCpuTime() - start;
    if (Math.abs(on - 0.3 * USERS) > 0.02 * USERS) {
      throw new IllegalStateException(candidate.name() + " does not evaluate the rules: the flag is on for " + on + " of " + USERS);
    }
    return (double) nanos / USERS;
  }

  private static void print(String title, List<Candidate> candidates, double[] nanos) {
    System.out.println(title);
    for (int at = 0; at < nanos.length; at++) {
      System.out.printf("  %-30s %6.0f ns  %5.2f times LaunchDarkly%n", candidates.get(at).name(), nanos[at], nanos[at] / nanos[0]);
    }
  }

  /** A client that opens no connection: its data is a file, and it has no events. */
  private static LDClient launchDarkly(Path folder) throws IOException {
    Path file = Files.writeString(folder.resolve("launchdarkly.json"), LAUNCH_DARKLY);
    LDConfig.Builder options = new LDConfig.Builder().dataSource(FileData.dataSource().filePaths(file)).events(Components.noEvents());
    return new LDClient("none", options.diagnosticOptOut(true).logging(Components.logging(Logs.none())).build());
  }

  private static String freeAddress() throws IOException {
    try (ServerSocket probe = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      return "http://127.0.0.1:" + probe.getLocalPort();
    }
  }

  private static Process start(String... command) throws IOException {
    return new ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.DISCARD).start();
  }

  private static void run(String... command) throws IOException, InterruptedException {
    if (start(command).waitFor() != 0) {
      throw new IllegalStateException("this command has failed: " + String.join(" ", command));
    }
  }
}
