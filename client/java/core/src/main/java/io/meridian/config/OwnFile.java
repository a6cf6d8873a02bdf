package io.meridian.config;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The cache file of a document, for the tenant of a client. Equal objects have the same file.
 *
 * @param state the id of a state, if the file has one in place of a document; otherwise empty
 */
record OwnFile(Members members, Path folder, List<String> place, String state) {
  private static final Pattern STATE = Pattern.compile(".*-([0-9a-f]+)\\.state");
  private static final String IN_DOUBT =
      "it may belong to another tenant or cluster: name the program's tenant (MERIDIAN_TENANT), "
          + "give each cluster its own folder, or start once while a member answers";

  OwnFile(Members members, Path folder, List<String> place) {
    this(members, folder, place, "");
  }

  /** Identifies the document in states. */
  String stateKey() {
    return under("").fileName();
  }

  /** The file of a state in the same folder. */
  OwnFile ofState(String id) {
    return new OwnFile(members, folder, List.of("$state", "", "", ""), id);
  }

  /** The files of the states of all tenants. */
  List<Path> statePaths() {
    try (Stream<Path> all = Files.list(CacheFolder.of(folder).path())) {
      return all.filter(path -> STATE.matcher(path.toString()).matches()).toList();
    } catch (IOException | UncheckedIOException unusable) {
      return List.of();
    }
  }

  /** The files that the client can have for these states. */
  List<OwnFile> states() {
    Stream<Matcher> names = statePaths().stream().map(path -> STATE.matcher(path.toString())).filter(Matcher::matches);
    return names.map(name -> ofState(name.group(1))).distinct().toList();
  }

  /** Also true for a file that cannot be used, so that reading says why. */
  boolean exists() {
    try {
      Tenancy.Owner owner = owner();
      return first(owner.readable()).or(() -> first(owner.doubtful())).isPresent();
    } catch (IOException unusable) {
      return true;
    }
  }

  /** Reads the file. Exceptions say why it must not be used. */
  Content read() throws IOException {
    Tenancy.Owner owner = owner();
    Optional<CacheFile> found = first(owner.readable());
    if (found.isEmpty()) {
      throw first(owner.doubtful()).map(file -> file.error(IN_DOUBT)).orElseGet(() -> new IOException(folder + ": the file was removed"));
    }

    CacheFile.Entry entry = found.get().read();
    long answering = members.epoch.cluster();
    boolean isRecorded = owner.clusters().isEmpty() || owner.clusters().contains(Long.toHexString(entry.cluster()));
    if (entry.cluster() != 0 && (!isRecorded || answering != 0 && answering != entry.cluster())) {
      throw found.get().error("it belongs to another cluster: give each cluster its own folder");
    }
    return entry.content();
  }

  /** Replaces the file. Returns when it is on disk. */
  void write(Content content) throws IOException {
    Tenancy.Owner owner = owner();
    long cluster = members.epoch.cluster();
    if (owner.needsRecord()) {
      CacheFolder.of(folder).addRecord(owner.caller() + "-" + Long.toHexString(cluster) + "-" + owner.written());
    }
    under(owner.written()).write(new CacheFile.Entry(cluster, content));

    // Without its tenant, the client does not know whose the other files are.
    if (!owner.written().startsWith(Tenancy.UNKNOWN)) {
      removeExcept(owner, owner.written());
    }
  }

  void remove() throws IOException {
    removeExcept(owner(), "");
  }

  private void removeExcept(Tenancy.Owner owner, String kept) throws IOException {
    for (String tenant : owner.replaced()) {
      if (!tenant.equals(kept)) {
        under(tenant).remove();
      }
    }
  }

  private Tenancy.Owner owner() throws IOException {
    return members.tenancy.owner(members.credentials.current().claim(), CacheFolder.of(folder).records());
  }

  private Optional<CacheFile> first(List<String> tenants) {
    return tenants.stream().map(this::under).filter(CacheFile::exists).findFirst();
  }

  private CacheFile under(String tenant) {
    return new CacheFile(folder, tenant, place, state);
  }
}
