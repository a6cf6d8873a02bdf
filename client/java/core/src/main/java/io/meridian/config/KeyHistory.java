package io.meridian.config;

import java.time.Instant;
import java.util.Base64;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;

/** The versions of a key, the newest first. Each iteration reads further pages when it needs them. */
public final class KeyHistory implements Iterable<KeyVersion> {
  /** The next page has the versions before {@code next}, which is zero on the last one. */
  private record Page(List<KeyVersion> versions, long next) {}

  private final Members members;
  private final KeyRange key;
  private final Page first;
  private volatile long compactedRevision;

  KeyHistory(Members members, KeyRange key) {
    this.members = members;
    this.key = key;
    first = read(0);
  }

  /** Versions that were replaced up to this revision are gone; zero if the tenant was never compacted. */
  public long compactedRevision() {
    return compactedRevision;
  }

  @Override
  public Iterator<KeyVersion> iterator() {
    return stream().iterator();
  }

  /** The versions. */
  public Stream<KeyVersion> stream() {
    return Stream.iterate(first, Objects::nonNull, page -> page.next() == 0 ? null : read(page.next()))
        .flatMap(page -> page.versions().stream());
  }

  private Page read(long before) {
    Map<String, String> fields;
    try {
      fields = members.send(Request.json("POST", "/v1/keys/history", key.json(Map.of("before", before))), Members.REQUEST_MILLIS).fields();
    } catch (MeridianException error) {
      if (!error.code().equals("NO_SUCH_PATH")) {
        throw error;
      }
      String problem = "agents and older members do not serve the history of keys";
      throw new MeridianException(MeridianException.UPGRADE_NEEDED, problem, "connect to a current member", error.status(), null);
    }

    compactedRevision = Json.number(fields.get("compacted_revision"));
    List<KeyVersion> versions = Json.items(fields.get("versions")).stream().map(Json::members).map(this::version).toList();
    return new Page(versions, Json.number(fields.get("next")));
  }

  private KeyVersion version(Map<String, String> fields) {
    long revision = Json.number(fields.get("revision"));
    String lease = Json.text(fields.get("lease"));
    KeyEntry entry =
        new KeyEntry(
            key.first(),
            Base64.getDecoder().decode(Json.text(fields.get("value"))),
            revision,
            Json.number(fields.get("create_revision")),
            Json.number(fields.get("version")),
            lease.isEmpty() ? 0 : Long.parseUnsignedLong(lease, 16));

    return new KeyVersion(
        revision,
        "true".equals(fields.get("deleted")) ? Optional.empty() : Optional.of(entry),
        Optional.of(Json.number(fields.get("written_unix_ms"))).filter(millis -> millis != 0).map(Instant::ofEpochMilli),
        Optional.of(Json.text(fields.get("author"))).filter(author -> !author.isEmpty()));
  }
}
