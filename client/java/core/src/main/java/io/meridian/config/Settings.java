package io.meridian.config;

import java.net.InetAddress;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.UnknownHostException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.UnaryOperator;

/**
 * The checked settings of a client.
 *
 * @param tokenFile null if the token is a fixed text
 * @param caCert null: the authorities of the Java runtime
 * @param cert null: no client certificate
 * @param instance empty if the program does not report what it uses
 * @param target the default of all configurations
 * @param cache the default folder; null for none
 */
record Settings(
    List<URI> endpoints,
    String tenant,
    String token,
    Path tokenFile,
    Path caCert,
    Path cert,
    Path key,
    String instance,
    boolean isCommittedOnly,
    boolean allowsMasked,
    Target target,
    Path cache) {

  private static final int INSTANCE_LENGTH_MAX = 253;

  /** Adds the variables of the environment to the options of the program. */
  static Settings of(MeridianClient.Builder options, UnaryOperator<String> variables) {
    UnaryOperator<String> variable =
        name -> {
          String value = variables.apply("MERIDIAN_" + name);
          return value == null ? "" : value.strip();
        };
    List<String> named = options.endpoints;
    if (named.isEmpty()) {
      named = List.of(variable.apply("ENDPOINTS").split(","));
    }
    List<URI> endpoints = new ArrayList<>();
    for (String endpoint : named) {
      if (!endpoint.isBlank()) {
        endpoints.add(endpoint(endpoint.strip()));
      }
    }
    if (endpoints.isEmpty()) {
      endpoints.add(URI.create("http://127.0.0.1:2379"));
    }
    String token = options.token;
    Path tokenFile = options.tokenFile;
    if (token.isEmpty() && tokenFile == null) {
      tokenFile = path(variable.apply("TOKEN_FILE"));
      token = tokenFile == null ? variable.apply("TOKEN") : "";
    }
    Path cert = options.cert == null ? path(variable.apply("CERT")) : options.cert;
    Path key = options.key == null ? path(variable.apply("KEY")) : options.key;
    if ((cert == null) != (key == null)) {
      throw MeridianException.invalidSettings("a client certificate needs both files: the certificate and its key", null);
    }
    String instance = options.instance.isEmpty() ? variable.apply("INSTANCE") : options.instance;
    return new Settings(
        List.copyOf(endpoints),
        options.tenant.isEmpty() ? variable.apply("TENANT") : options.tenant,
        token,
        tokenFile,
        options.caCert == null ? path(variable.apply("CACERT")) : options.caCert,
        cert,
        key,
        instanceName(instance.isEmpty() ? hostName(variables) : instance),
        options.isCommittedOnly,
        options.allowsMasked,
        new Target(variable.apply("ENVIRONMENT"), variable.apply("REGION"), Target.NONE.labels()),
        path(variable.apply("CACHE")));
  }

  private static Path path(String text) {
    return text.isEmpty() ? null : Path.of(text);
  }

  private static URI endpoint(String text) {
    if (text.startsWith("unix:")) {
      String problem = "the Java SDK cannot use the socket " + text + ": let the agent also listen on an address such as 127.0.0.1:2378";
      throw MeridianException.invalidSettings(problem, null);
    }
    String full = text.contains("://") ? text : "http://" + text;
    try {
      URI uri = new URI(full.endsWith("/") ? full.substring(0, full.length() - 1) : full);
      if (uri.getUserInfo() != null) {
        // The message must not contain the password.
        throw MeridianException.invalidSettings("an endpoint cannot contain a user: use a token or a client certificate", null);
      }
      boolean isKnown = "http".equals(uri.getScheme()) || "https".equals(uri.getScheme());
      if (isKnown && uri.getHost() != null && uri.getQuery() == null && uri.getFragment() == null) {
        return uri;
      }
    } catch (URISyntaxException invalid) {
      // The message below says what is expected.
    }
    throw MeridianException.invalidSettings("\"" + text + "\" is not an endpoint such as http://host:2379", null);
  }

  static String hostName(UnaryOperator<String> variables) {
    // Set by many shells and by Kubernetes; the name service can be slow.
    String name = variables.apply("HOSTNAME");
    if (name != null && !name.isBlank()) {
      return name;
    }
    try {
      return InetAddress.getLocalHost().getHostName();
    } catch (UnknownHostException unknown) {
      return "";
    }
  }

  /** A valid name of an instance: other characters than letters, digits and "-_." are replaced. */
  static String instanceName(String text) {
    String name = text.replaceFirst("^[^a-zA-Z0-9]+", "").replaceAll("[^a-zA-Z0-9_.-]", "-");
    return name.substring(0, Math.min(name.length(), INSTANCE_LENGTH_MAX));
  }
}
