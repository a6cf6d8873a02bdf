package io.meridian.config.spring;

import io.meridian.config.ConfigScope;
import io.meridian.config.KeyValues;
import io.meridian.config.MeridianClient;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.StringUtils;

/**
 * The properties {@code meridian.*}. Unknown ones are errors. What is not set is read from the variables {@code MERIDIAN_*}.
 *
 * @param endpoints addresses of the agent or of members
 * @param tenant the tenant; by default that of the credentials
 * @param token an API token, a session or a JWT
 * @param tokenFile a file with the token, which is read again when it changes
 * @param cacert a file with the authorities of the members' certificates
 * @param cert a file with the certificate of this client
 * @param key a file with the key of that certificate
 * @param instance the name in reports; by default the name of the host
 * @param committedOnly whether the application stays out of staged rollouts
 * @param application whose documents and flags are used; by default spring.application.name
 * @param environment the environment, such as prod
 * @param region the region, such as eu
 * @param labels labels of this instance
 * @param cache a folder for the last valid documents and flags
 */
@ConfigurationProperties(prefix = "meridian", ignoreUnknownFields = false)
public record MeridianProperties(
    @DefaultValue List<String> endpoints,
    String tenant,
    String token,
    String tokenFile,
    String cacert,
    String cert,
    String key,
    String instance,
    boolean committedOnly,
    String application,
    String environment,
    String region,
    @DefaultValue Map<String, String> labels,
    String cache) {

  MeridianClient connect() {
    MeridianClient.Builder options = MeridianClient.builder().endpoints(endpoints.toArray(String[]::new));
    ifSet(tenant, options::tenant);
    ifSet(token, options::token);
    ifSet(instance, options::instance);
    options.tokenFile(path(tokenFile)).caCert(path(cacert)).certificate(path(cert), path(key));
    return (committedOnly ? options.committedOnly() : options).build();
  }

  /** The name of the application may be null. */
  ConfigScope scope(MeridianClient client, String springName) {
    String name = StringUtils.hasText(application) ? application : springName;
    if (!StringUtils.hasText(name)) {
      throw new IllegalStateException("Meridian needs the name of the application: set meridian.application or spring.application.name");
    }
    ConfigScope scope = client.config(name);
    scope = StringUtils.hasText(environment) ? scope.environment(environment) : scope;
    scope = StringUtils.hasText(region) ? scope.region(region) : scope;
    scope = StringUtils.hasText(cache) ? scope.cache(path(cache)) : scope;
    for (Map.Entry<String, String> label : labels.entrySet()) {
      scope = scope.label(label.getKey(), label.getValue());
    }
    return scope;
  }

  KeyValues keys(MeridianClient client) {
    // The property is often meant for documents only, and `MERIDIAN_CACHE` also sets it.
    return StringUtils.hasText(cache) ? client.kv().cache(path(cache), false) : client.kv();
  }

  private static void ifSet(String value, Consumer<String> option) {
    if (StringUtils.hasText(value)) {
      option.accept(value);
    }
  }

  private static Path path(String text) {
    return StringUtils.hasText(text) ? Path.of(text) : null;
  }

  /** Omits the token. */
  @Override
  public String toString() {
    return "MeridianProperties" + endpoints;
  }
}
