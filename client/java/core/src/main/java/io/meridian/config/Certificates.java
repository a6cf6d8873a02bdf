package io.meridian.config;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.Collection;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Reads certificates and keys in PEM format. */
final class Certificates {
  private static final Pattern KEY =
      Pattern.compile("-----BEGIN (RSA |EC |)PRIVATE KEY-----([A-Za-z0-9+/=\\s]+)-----END", Pattern.DOTALL);

  /** The algorithm identifiers of RSA, and of elliptic curves without the curve, in DER. */
  private static final byte[] RSA = {0x30, 0x0d, 6, 9, 0x2a, (byte) 0x86, 0x48, (byte) 0x86, (byte) 0xf7, 0x0d, 1, 1, 1, 5, 0};

  private static final byte[] EC = {6, 7, 0x2a, (byte) 0x86, 0x48, (byte) 0xce, 0x3d, 2, 1};

  private Certificates() {}

  /** The context for connections with members; that of the Java runtime without certificates of the program. */
  static SSLContext context(Settings settings, byte[] authorities, byte[] certificate, byte[] key)
      throws IOException, GeneralSecurityException {
    if (settings.caCert() == null && settings.cert() == null) {
      return SSLContext.getDefault();
    }
    TrustManagerFactory trusted = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trusted.init(settings.caCert() == null ? null : store(certificates(authorities)));
    KeyManagerFactory own = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    KeyStore keys = store(java.util.List.of());
    if (settings.cert() != null) {
      Certificate[] chain = certificates(certificate).toArray(new Certificate[0]);
      keys.setKeyEntry("client", privateKey(new String(key, StandardCharsets.US_ASCII)), new char[0], chain);
    }
    own.init(keys, new char[0]);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(own.getKeyManagers(), trusted.getTrustManagers(), null);
    return context;
  }

  static Collection<? extends Certificate> certificates(byte[] pem) throws GeneralSecurityException {
    Collection<? extends Certificate> found =
        CertificateFactory.getInstance("X.509").generateCertificates(new ByteArrayInputStream(pem));
    if (found.isEmpty()) {
      throw new GeneralSecurityException("a file has no certificate in PEM format");
    }
    return found;
  }

  private static KeyStore store(Collection<? extends Certificate> certificates) throws IOException, GeneralSecurityException {
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    int number = 0;
    for (Certificate certificate : certificates) {
      store.setCertificateEntry("ca" + number++, certificate);
    }
    return store;
  }

  /** Java only reads PKCS #8. The older formats of OpenSSL are the inner part of it. */
  static PrivateKey privateKey(String pem) throws GeneralSecurityException {
    Matcher found = KEY.matcher(pem);
    if (!found.find()) {
      throw new GeneralSecurityException("the file has no private key in PEM format, or it is protected with a password");
    }
    byte[] key = Base64.getMimeDecoder().decode(found.group(2));
    if (found.group(1).startsWith("RSA")) {
      key = wrapped(RSA, key);
    } else if (found.group(1).startsWith("EC")) {
      key = wrapped(tagged(0x30, EC, curve(key)), key);
    }
    PKCS8EncodedKeySpec encoded = new PKCS8EncodedKeySpec(key);
    for (String algorithm : new String[] {"RSA", "EC", "EdDSA"}) {
      try {
        return KeyFactory.getInstance(algorithm).generatePrivate(encoded);
      } catch (GeneralSecurityException other) {
        // It is a key of another algorithm.
      }
    }
    throw new GeneralSecurityException("the private key has an unknown format: convert it with `openssl pkcs8 -topk8 -nocrypt`");
  }

  /** The curve of a key in SEC 1: the content of the field with the tag 0. */
  private static byte[] curve(byte[] key) throws GeneralSecurityException {
    // SEQUENCE { INTEGER 1, OCTET STRING private key, [0] curve, [1] public key }
    int at = key[1] < 0 ? 2 + (key[1] & 0x7f) : 2;
    at += 3;
    at += 2 + key[at + 1];
    if ((key[at] & 0xff) != 0xa0) {
      throw new GeneralSecurityException("the private key does not name its curve");
    }
    return java.util.Arrays.copyOfRange(key, at + 2, at + 2 + key[at + 1]);
  }

  private static byte[] wrapped(byte[] algorithm, byte[] key) {
    return tagged(0x30, new byte[] {2, 1, 0}, algorithm, tagged(4, key));
  }

  private static byte[] tagged(int tag, byte[]... parts) {
    ByteArrayOutputStream content = new ByteArrayOutputStream();
    for (byte[] part : parts) {
      content.writeBytes(part);
    }
    int length = content.size();
    ByteArrayOutputStream output = new ByteArrayOutputStream();
    output.write(tag);
    if (length < 0x80) {
      output.write(length);
    } else if (length < 0x100) {
      output.writeBytes(new byte[] {(byte) 0x81, (byte) length});
    } else {
      output.writeBytes(new byte[] {(byte) 0x82, (byte) (length >> 8), (byte) length});
    }
    output.writeBytes(content.toByteArray());
    return output.toByteArray();
  }
}
