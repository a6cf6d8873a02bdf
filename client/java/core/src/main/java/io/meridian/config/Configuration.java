package io.meridian.config;

import java.nio.file.Path;
import java.util.Map;

/**
 * The only implementation of {@link ConfigScope}.
 *
 * @deprecated declare variables as {@link ConfigScope}: this name collides with Spring's annotation
 */
@Deprecated(since = "0.2")
public final class Configuration implements ConfigScope {
  private final MeridianClient client;
  private final String application;
  private final Target target;
  private final Path cache;

  /** Null before the first use. */
  private volatile Flags flags;

  Configuration(MeridianClient client, String application, Target target, Path cache) {
    this.client = client;
    this.application = application;
    this.target = target;
    this.cache = cache;
  }

  @Override
  public Configuration environment(String name) {
    return new Configuration(client, application, new Target(name, target.region(), target.labels()), cache);
  }

  @Override
  public Configuration region(String name) {
    Target regional = new Target(target.environment(), name, target.labels());
    client.members().ranking.prefer(regional.region());
    return new Configuration(client, application, regional, cache);
  }

  @Override
  public Configuration label(String name, String value) {
    return new Configuration(client, application, target.withLabel(name, value), cache);
  }

  @Override
  public Configuration cache(Path folder) {
    return new Configuration(client, application, target, folder);
  }

  @Override
  public Document document(String name) {
    return new Document(client, Document.Kind.PLAIN, application, name, target, cache);
  }

  @Override
  public Flags flags() {
    Flags known = flags;
    if (known == null) {
      known = client.flags().open(application, target, cache);
      flags = known;
    }
    return known;
  }

  @Override
  public Flag evaluate(String name, Map<String, ?> context) {
    return flags().evaluate(name, context);
  }
}
