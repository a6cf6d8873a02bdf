package io.meridian.config;

import java.math.BigInteger;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.URI;
import java.net.UnknownHostException;
import java.util.Locale;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds the proxy for an address with TLS, which cannot read what it passes on: that of HTTPS_PROXY, otherwise that of Java's system
 * properties.
 */
final class Proxies {
  /**
   * A proxy.
   *
   * @param login name and password, separated by a colon; empty if it needs none
   */
  record HttpProxy(String host, int port, String login) {
    InetSocketAddress address() {
      return new InetSocketAddress(host, port);
    }
  }

  /** An entry of NO_PROXY with a port. IPv6 then has brackets. */
  private static final Pattern WITH_PORT = Pattern.compile("(\\[.*\\]|[^:]*):([0-9]{1,5})");

  private static final Pattern RANGE = Pattern.compile("(.*)/([0-9]{1,3})");
  private static final String OCTET = "(25[0-5]|2[0-4][0-9]|1?[0-9]?[0-9])";

  private Proxies() {}

  /** Returns null if the address is connected directly. Addresses of this host, such as that of the agent, always are. */
  static HttpProxy of(URI address, UnaryOperator<String> variables) {
    String host = address.getHost().toLowerCase(Locale.ROOT);
    InetAddress literal = literal(host);
    if (!address.getScheme().equals("https") || host.equals("localhost") || literal != null && literal.isLoopbackAddress()) {
      return null;
    }
    String proxy = either(variables, "https_proxy");
    if (proxy.isEmpty()) {
      return ofSystem(address);
    }
    for (String excluded : either(variables, "no_proxy").split(",")) {
      if (matches(excluded.strip().toLowerCase(Locale.ROOT), host, address.getPort() < 0 ? 443 : address.getPort())) {
        return null;
      }
    }
    URI found = URI.create(proxy.contains("://") ? proxy : "http://" + proxy);
    if (found.getHost() == null) {
      throw MeridianException.invalidSettings("the variable https_proxy has no address such as http://host:3128", null);
    }
    String login = found.getUserInfo() == null ? "" : found.getUserInfo();
    return new HttpProxy(found.getHost().replaceAll("[\\[\\]]", ""), found.getPort() < 0 ? 80 : found.getPort(), login);
  }

  /** Whether an entry of NO_PROXY applies: a name with its subdomains, an address, a range, or {@code *}. Names are not resolved. */
  private static boolean matches(String entry, String host, int port) {
    Matcher withPort = WITH_PORT.matcher(entry);
    if (withPort.matches()) {
      return Integer.parseInt(withPort.group(2)) == port && matches(withPort.group(1), host, port);
    }
    InetAddress address = literal(host);
    if (entry.equals("*")) {
      return true;
    } else if (address == null) {
      String name = entry.replaceFirst("^\\*?\\.", "");
      return !name.isEmpty() && (host.equals(name) || host.endsWith("." + name));
    }
    Matcher range = RANGE.matcher(entry);
    InetAddress first = literal(range.matches() ? range.group(1) : entry);
    if (first == null || first.getClass() != address.getClass()) {
      return false;
    }
    int freeBits = range.matches() ? 8 * first.getAddress().length - Integer.parseInt(range.group(2)) : 0;
    BigInteger difference = new BigInteger(1, first.getAddress()).xor(new BigInteger(1, address.getAddress()));
    return difference.bitLength() <= freeBits;
  }

  /** Returns null if the text is no address. */
  private static InetAddress literal(String text) {
    String bare = text.replaceAll("[\\[\\]]", "");
    try {
      // In brackets, a text is never taken for a name.
      return bare.contains(":") ? InetAddress.getByName("[" + bare + "]")
          : bare.matches("(" + OCTET + "\\.){3}" + OCTET) ? InetAddress.getByName(bare) : null;
    } catch (UnknownHostException invalid) {
      return null;
    }
  }

  private static String either(UnaryOperator<String> variables, String name) {
    String lower = variables.apply(name);
    String value = lower == null || lower.isEmpty() ? variables.apply(name.toUpperCase(Locale.ROOT)) : lower;
    return value == null ? "" : value.strip();
  }

  private static HttpProxy ofSystem(URI address) {
    ProxySelector selector = ProxySelector.getDefault();
    if (selector != null) {
      for (Proxy proxy : selector.select(address)) {
        if (proxy.type() == Proxy.Type.HTTP && proxy.address() instanceof InetSocketAddress found) {
          return new HttpProxy(found.getHostString(), found.getPort(), "");
        }
      }
    }
    return null;
  }
}
