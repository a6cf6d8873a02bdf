package io.meridian.config;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** A configuration document, resolved for one instance. */
public final class Document {
  /** What a stream of documents can carry. */
  enum Kind {
    PLAIN,
    /** The document {@code flags}, converted for evaluation in the program. */
    FLAGS,
    SECRET
  }

  /** The answer to a single read. */
  record Read(Content content, Source source) {}

  static final String FLAGS = "flags";

  /** The application of secrets in streams and in the cache. */
  static final String SECRETS = "$secret";

  private final MeridianClient client;
  private final Kind kind;
  private final String application;
  private final String name;
  private final Target target;
  private final Path cache;

  Document(MeridianClient client, Kind kind, String application, String name, Target target, Path cache) {
    this.client = client;
    this.kind = kind;
    this.application = application;
    this.name = name;
    this.target = target;
    this.cache = cache;
  }

  /**
   * Reads the document, and follows it until the client or the value is closed.
   *
   * <p>If no member answers within two seconds, the value starts with the cached document. Without one, opening fails after ten seconds.
   *
   * @param <T> the type of the value
   * @param parser converts the document
   * @throws MeridianException if there is no valid document: {@link MeridianException#code}
   */
  public <T> Live<T> live(Parser<T> parser) {
    return Live.open(this, parser, null);
  }

  /**
   * Like {@link #live(Parser)}, with a default for the case that there is neither a document nor a cached one. A missing permission is
   * an error all the same.
   *
   * @param <T> the type of the value
   * @param parser converts the document
   * @param fallback the default
   */
  public <T> Live<T> live(Parser<T> parser, T fallback) {
    return Live.open(this, parser, java.util.Objects.requireNonNull(fallback));
  }

  /**
   * Reads the document once. The answer includes all changes that were acknowledged before.
   *
   * @param <T> the type of the value
   * @param parser converts the document
   * @throws MeridianException if there is no valid document
   */
  public <T> T get(Parser<T> parser) {
    Content found = fetch(Members.REQUEST_MILLIS, false).content();
    try {
      return parser.parse(found.bytes());
    } catch (Exception error) {
      throw InvalidDocumentException.of(error).asErrorOf(this);
    }
  }

  /** The name with that of the application, such as {@code checkout/limits}. */
  @Override
  public String toString() {
    return kind == Kind.SECRET ? "secret " + name : key();
  }

  /** Identifies the document in a stream. */
  String key() {
    return application + "/" + name;
  }

  Kind kind() {
    return kind;
  }

  boolean isPlainFlags() {
    return kind == Kind.PLAIN && name.equals(FLAGS);
  }

  MeridianClient client() {
    return client;
  }

  String application() {
    return application;
  }

  String name() {
    return name;
  }

  Target target() {
    return target;
  }

  /** Null without a cache. */
  OwnFile cacheFile() {
    if (cache == null) {
      return null;
    }
    List<String> place = new ArrayList<>(List.of(application, kind == Kind.FLAGS ? "flags.flagd" : name));
    place.addAll(target.parts());
    return new OwnFile(client.members(), cache, place);
  }

  /** The path with the parameters of the instance. */
  String path() {
    StringBuilder path = new StringBuilder("/v1/config/" + encoded(application) + "/" + encoded(name));
    char separator = '?';
    String[][] parameters = {
      {"environment", target.environment()}, {"region", target.region()}, {"labels", target.labelText()}
    };
    for (String[] parameter : parameters) {
      if (!parameter[1].isEmpty()) {
        path.append(separator).append(parameter[0]).append('=').append(encoded(parameter[1]));
        separator = '&';
      }
    }
    return path.toString();
  }

  static String encoded(String text) {
    return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
  }

  /** Reads the committed document, or the secret. */
  Read fetch(long millis, boolean allowsStale) {
    Request request = kind == Kind.SECRET ? Secret.request(name) : Request.get(path());
    Members.Answer answer = client.members().send(request.allowingStale(allowsStale), millis);
    Map<String, String> headers = answer.headers();
    Content content =
        new Content(
            Json.compact(answer.body()),
            Json.number(headers.get("meridian-revision")),
            Json.number(headers.get("meridian-read-revision")),
            headers.getOrDefault("meridian-sha256", ""),
            Json.number(headers.get("meridian-masked")) > 0,
            Json.items(headers.get("meridian-binary")).stream().map(Json::text).toList(),
            "");
    return new Read(kind == Kind.SECRET ? Secret.normalised(content, name) : content, Source.ofHeaders(headers));
  }
}
