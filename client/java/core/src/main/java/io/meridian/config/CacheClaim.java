package io.meridian.config;

import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.cert.X509Certificate;
import java.util.Base64;
import java.util.HexFormat;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The part of a client's settings that selects its tenant, as a text that is the same in all SDKs ({@code docs/formats.md}). A claim stays
 * the same when a credential is renewed, and has nothing that is secret.
 */
final class CacheClaim {
  /** The claim of the tokens of the tenant {@code default}. */
  static final String DEFAULT_TOKEN = "token 1";

  private static final Pattern TOKEN = Pattern.compile("mr(?:d_[tp]|[sjtb])_([0-9a-f]+)[-_]");
  private static final String ALTERNATIVE_NAMES = "2.5.29.17";

  private CacheClaim() {}

  /** The tenant, the token and the certificate in PEM format are empty if the client has none. */
  static String of(String tenant, String token, byte[] pem) throws GeneralSecurityException {
    String claim = tenant.isEmpty() ? ofToken(token) : "tenant " + tenant;
    if (!claim.isEmpty() || pem.length == 0) {
      return claim;
    }
    X509Certificate certificate = (X509Certificate) Certificates.certificates(pem).iterator().next();
    byte[] names = certificate.getExtensionValue(ALTERNATIVE_NAMES);
    HexFormat hex = HexFormat.of();
    return "certificate " + hex.formatHex(certificate.getSubjectX500Principal().getEncoded()) + (names == null ? "" : hex.formatHex(names));
  }

  /** Empty for other tokens, such as that of an agent. Their hash could be guessed. */
  private static String ofToken(String token) {
    Matcher own = TOKEN.matcher(token);
    if (own.lookingAt()) {
      return "token " + own.group(1);
    }
    String[] parts = token.split("\\.");
    if (parts.length < 2) {
      return "";
    }
    try {
      Map<String, String> claims = Json.members(new String(Base64.getUrlDecoder().decode(parts[1]), StandardCharsets.UTF_8));
      return String.join(" ", "jwt", text(claims.get("iss")), text(claims.get("sub")), text(claims.get("aud")));
    } catch (IllegalArgumentException noJwt) {
      return "";
    }
  }

  /** A text, or a list of texts with commas between them. */
  private static String text(String json) {
    return json != null && json.startsWith("[") ? String.join(",", Json.items(json).stream().map(Json::text).toList()) : Json.text(json);
  }
}
