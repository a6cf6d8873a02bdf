package io.meridian.config;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Finds which tenant's files of a cache folder belong to a client. The rules are those of all SDKs ({@code docs/formats.md}).
 *
 * <p>Files are stored under the tenant that a member has named. So that a program finds them while no member answers, each writer leaves
 * an empty file as a record of that answer.
 */
final class Tenancy {
  /**
   * What a client knows about the files of a folder.
   *
   * @param caller the hashes of claim and endpoints
   * @param readable the tenants under which its files can be; if both have one, the first is newer
   * @param doubtful if the owner is in doubt, the tenants whose files may be the client's
   * @param replaced the tenants of all files that a write or removal makes obsolete
   * @param written the tenant under which files are written
   * @param clusters those from which its files can be, in hex; empty if unknown
   */
  record Owner(
      String caller,
      List<String> readable,
      List<String> doubtful,
      List<String> replaced,
      String written,
      boolean needsRecord,
      Set<String> clusters) {}

  /** That a member of a cluster has named a tenant to a client. */
  private record Answer(String claim, String endpoints, String cluster, String tenant) {}

  /** Begins the name for files of an unknown tenant. No tenant can have it. */
  static final String UNKNOWN = "_";

  private static final String DEFAULT = "default";
  private static final Pattern TENANT = Pattern.compile("[a-z0-9][a-z0-9._-]{0,62}");
  private static final Pattern RECORD = Pattern.compile("([0-9a-f]+)-([0-9a-f]+)-([0-9a-f]+)-(.+)");

  private final Settings settings;
  private String firstClaim;
  private String named = "";
  private boolean hasChanged;
  private boolean isBehindAgent;

  Tenancy(Settings settings) {
    this.settings = settings;
  }

  /** Reads the headers of an answer. */
  synchronized void note(Map<String, String> headers) {
    String name = headers.get("meridian-tenant");
    if (name == null) {
      isBehindAgent |= headers.containsKey("meridian-agent");
    } else if (!name.equals(named) && TENANT.matcher(name).matches()) {
      hasChanged = !named.isEmpty();
      named = name;
    }
  }

  /** The owner for the present {@link CacheClaim} and the names of the records of a folder. */
  synchronized Owner owner(String claim, List<String> names) throws IOException {
    // Values of the earlier tenant can still arrive, or wait to be written.
    firstClaim = firstClaim == null ? claim : firstClaim;
    if (!claim.equals(firstClaim) || hasChanged) {
      throw new IOException("the client's tenant or identity has changed: restart the program to use the cache again");
    }

    String option = settings.tenant();
    String claimHash = hash(claim);
    String endpoints = hash(settings.endpoints().stream().map(Object::toString).sorted().collect(Collectors.joining(",")));
    List<Answer> records = names.stream().map(RECORD::matcher).filter(Matcher::matches).map(Tenancy::answer).toList();
    Set<String> recorded = all(records, Answer::tenant);

    List<Answer> related = records.stream().filter(one -> one.claim().equals(claimHash) || one.tenant().equals(option)).toList();
    List<Answer> here = related.stream().filter(one -> one.endpoints().equals(endpoints)).toList();
    // Without a claim, an agent at other endpoints may have selected the tenant.
    boolean hasMoved = here.isEmpty() && !claim.isEmpty();
    List<Answer> own = !named.isEmpty() ? List.of() : hasMoved ? related : here;
    Set<String> clusters = all(own.stream().filter(one -> !one.cluster().equals("0")).toList(), Answer::cluster);

    String tenant = named;
    boolean isPresumed = named.isEmpty() && own.isEmpty();
    if (isPresumed) {
      boolean isDefault = (claim.isEmpty() || claim.equals(CacheClaim.DEFAULT_TOKEN)) && Set.of(DEFAULT).containsAll(recorded);
      tenant = isDefault ? DEFAULT : option;
    } else if (all(own, Answer::tenant).size() == 1 && !(hasMoved && clusters.size() > 1)) {
      // At the same endpoints, several clusters are the restores of one.
      tenant = own.get(0).tenant();
    }

    String caller = claimHash + "-" + endpoints;
    boolean isKnown = !tenant.isEmpty() && !(isPresumed && isBehindAgent);
    List<String> readable = tenant.isEmpty() ? List.of(UNKNOWN + caller) : List.of(UNKNOWN + caller, tenant);
    List<String> doubtful = tenant.isEmpty() ? withDefault(List.copyOf(recorded)) : List.of();
    // Without the option, versions up to 0.3 stored the files of every tenant as `default`.
    List<String> replaced = option.isEmpty() && !recorded.contains(DEFAULT) ? withDefault(readable) : readable;
    return new Owner(caller, readable, doubtful, replaced, isKnown ? tenant : UNKNOWN + caller, isKnown && own.isEmpty(), clusters);
  }

  private static Answer answer(Matcher name) {
    return new Answer(name.group(1), name.group(2), name.group(3), name.group(4));
  }

  private static Set<String> all(List<Answer> records, Function<Answer, String> field) {
    return records.stream().map(field).collect(Collectors.toSet());
  }

  private static List<String> withDefault(List<String> tenants) {
    List<String> all = new ArrayList<>(tenants);
    all.add(DEFAULT);
    return all;
  }

  static String hash(String text) {
    return HexFormat.of().formatHex(Content.sha256(text.getBytes(StandardCharsets.UTF_8)), 0, 8);
  }
}
