package io.meridian.config;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.nio.file.attribute.FileTime;
import java.security.GeneralSecurityException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import javax.net.ssl.SSLContext;

/**
 * The token and the certificates, which can be replaced while the program runs.
 *
 * <p>While files are being replaced, they can be unreadable or not fit together. Then the known credentials stay.
 */
final class Credentials {
  /**
   * What one connection uses.
   *
   * @param claim see {@link CacheClaim}
   * @param generation rises when the content of a file has changed
   */
  record Snapshot(String token, SSLContext tls, String claim, long generation) {}

  /** Tells whether a file has changed. */
  private record Stamp(FileTime modified, long size) {
    static final Stamp ABSENT = new Stamp(null, 0);
  }

  private final Settings settings;
  private final List<Path> files;
  private List<Stamp> stamps = List.of();
  private List<byte[]> contents = List.of();
  private boolean isExpired;
  private Snapshot known;

  /** The last one in the log. */
  private String problem = "";

  Credentials(Settings settings) {
    this.settings = settings;
    files = Arrays.asList(settings.tokenFile(), settings.caCert(), settings.cert(), settings.key());
  }

  /** The present credentials. Reads files that have changed. */
  synchronized Snapshot current() {
    List<Stamp> found = files.stream().map(Credentials::stamp).toList();
    if (known != null && !isExpired && found.equals(stamps)) {
      return known;
    }
    try {
      read();
      stamps = found;
      isExpired = false;
      problem = "";
    } catch (IOException | GeneralSecurityException | IllegalArgumentException error) {
      String before = problem;
      problem = "the credentials cannot be read: " + error;
      if (known == null) {
        throw MeridianException.invalidSettings(problem, error);
      }
      // The next request tries again, also if only the permissions of a file change.
      if (!problem.equals(before)) {
        Log.write(Level.WARNING, problem + "; the known ones stay in use");
      }
    }
    return known;
  }

  /** Lets the files be read again although they do not seem to have changed: a member has rejected the credentials. */
  synchronized void expire() {
    isExpired = true;
  }

  /** Names the token in the error of a member that has rejected it. The agent describes problems with its own one. */
  MeridianException explain(MeridianException error) {
    boolean hasToken = settings.tokenFile() != null || !settings.token().isEmpty();
    if (error.status() != 401 || !hasToken || error.code().equals("AGENT_CREDENTIAL")) {
      return error;
    }
    String token = settings.tokenFile() == null ? "the token" : "the token in " + settings.tokenFile();
    String problem = token + " was rejected; it may have expired, been revoked, or been lost in a restore of the cluster";
    return new MeridianException(error.code(), problem, error.hint(), 401, error);
  }

  private static Stamp stamp(Path file) {
    if (file == null) {
      return Stamp.ABSENT;
    }
    try {
      BasicFileAttributes found = Files.readAttributes(file, BasicFileAttributes.class);
      return new Stamp(found.lastModifiedTime(), found.size());
    } catch (IOException missing) {
      return Stamp.ABSENT;
    }
  }

  private void read() throws IOException, GeneralSecurityException {
    List<byte[]> found = new ArrayList<>();
    for (Path file : files) {
      found.add(file == null ? new byte[0] : Files.readAllBytes(file));
    }
    if (known != null && Arrays.deepEquals(found.toArray(), contents.toArray())) {
      return;
    }
    String token = settings.token().strip();
    if (settings.tokenFile() != null) {
      token = new String(found.get(0), java.nio.charset.StandardCharsets.UTF_8).strip();
      if (token.isEmpty()) {
        throw new IllegalArgumentException("the file " + settings.tokenFile() + " with the token is empty");
      }
    }
    if (token.chars().anyMatch(c -> c < ' ')) {
      throw new IllegalArgumentException("a token has one line");
    }
    SSLContext tls = Certificates.context(settings, found.get(1), found.get(2), found.get(3));
    String claim = CacheClaim.of(settings.tenant(), token, found.get(2));
    contents = found;
    known = new Snapshot(token, tls, claim, known == null ? 1 : known.generation() + 1);
  }
}
