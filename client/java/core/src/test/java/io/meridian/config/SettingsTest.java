package io.meridian.config;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.URI;
import java.security.GeneralSecurityException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class SettingsTest {
  /** Keys for this test only, in the older formats of OpenSSL. */
  private static final String EC_KEY =
      "MHcCAQEEIAc4Ut+Jcxy965ZeAc2jr2su5wapXeaX1TDCi3os4/iHoAoGCCqGSM49AwEHoUQDQgAEl2rMzsCAVWqjHyCdYuGVgiUd"
          + "XE8o+gP8VWwto/cK0ztOMJOEhDp+mc7Fy7QtbwduqkZxgHgMIpQo8M8U9giKFw==";

  private static final String RSA_KEY =
      "MIIBOgIBAAJBAMa2nRxNlYWpt8zZ/+jBr4vJNIpI728+vabyCg5u5vX6sQITl84twUyw8AGIYkxycsaU1gJKGptockYmuHoiBc0C"
          + "AwEAAQJAHgFlJ+jvMwe1oVEpu1PD1i/Dpz3sKbgnmxXhPtywM2Qq90r8DmzOoitXzZfj2AncfgzXD6Biosy43z4BsXlsAQIhAPhw"
          + "R7lstps8DFfKbvD19h7VUk4p6XdJ8sm+YIss0fytAiEAzMLlpqyRGATLqFVShj3q7h/KKL0S+OoAA7GbhUUpMaECIQC8jSKyZQLW"
          + "ICXR/05hzJrF3esAbajGIzaDzNwi5JpeZQIgEnVvZnsgCV5FTcODUP678wOCofGJiE7v+WVFc9osQIECIDhqVdjj9CytPe8vnqSJ"
          + "lzoTqRB1cLMT26jXc3NsL739";

  @Test
  void keysOfOlderFormatsAreRead() throws GeneralSecurityException {
    Map<String, String> keys = Map.of("EC", EC_KEY, "RSA", RSA_KEY);
    for (Map.Entry<String, String> key : keys.entrySet()) {
      String name = key.getKey() + " PRIVATE KEY-----\n";
      String pem = "-----BEGIN " + name + key.getValue() + "\n-----END " + name;
      assertEquals(key.getKey(), Certificates.privateKey(pem).getAlgorithm());
    }
    assertThrows(GeneralSecurityException.class, () -> Certificates.privateKey("nothing"));
  }

  @Test
  void optionsComeBeforeVariables() {
    Map<String, String> variables = new HashMap<>();
    variables.put("MERIDIAN_ENDPOINTS", "https://a:1/meridian/, b:2");
    variables.put("MERIDIAN_TOKEN", "token");
    variables.put("MERIDIAN_INSTANCE", "web 1");
    Settings found = Settings.of(MeridianClient.builder(), variables::get);
    assertEquals(List.of(URI.create("https://a:1/meridian"), URI.create("http://b:2")), found.endpoints());
    assertEquals("token", found.token());
    assertEquals("web-1", found.instance());
    found = Settings.of(MeridianClient.builder().endpoints("http://c").token("other").instance("-"), variables::get);
    assertEquals(List.of(URI.create("http://c")), found.endpoints());
    assertEquals("other", found.token());
    assertEquals("", found.instance());
    for (String endpoint : List.of("ftp://host", "http://host?query", "unix:/run/agent.sock", "http://", "a b")) {
      MeridianClient.Builder options = MeridianClient.builder().endpoints(endpoint);
      assertThrows(MeridianException.class, () -> Settings.of(options, variables::get), endpoint);
    }
    MeridianClient.Builder user = MeridianClient.builder().endpoints("http://ann:s3cret@host");
    MeridianException refused = assertThrows(MeridianException.class, () -> Settings.of(user, variables::get));
    assertFalse(refused.getMessage().contains("s3cret"), refused.getMessage());
  }

  @Test
  void exceptionsFromTheProxyHaveRangesAndPorts() {
    Map<String, String> variables =
        Map.of("HTTPS_PROXY", "proxy.test:3128",
            "no_proxy", "10.0.0.0/8, fd00::/8,192.0.2.7,[2001:db8::1]:2379,.port.test:443,1.2.3.4/99,x/8");
    for (String direct : List.of("10.255.2.3:1", "[fd12::1]", "192.0.2.7", "[2001:db8:0::1]:2379", "a.port.test", "port.test:443")) {
      assertNull(Proxies.of(URI.create("https://" + direct), variables::get), direct);
    }
    for (String proxied :
        List.of("11.0.0.1", "[fe00::1]", "192.0.2.70", "[2001:db8::1]:1", "port.test:2379", "export.test", "1.2.3.4", "127.a.test")) {
      assertEquals("proxy.test", Proxies.of(URI.create("https://" + proxied), variables::get).host(), proxied);
    }
  }

  @Test
  void proxiesAreForOtherHosts() {
    Map<String, String> variables =
        Map.of("https_proxy", "http://ann:pass%40word@proxy:3128", "http_proxy", "http://proxy:3128", "NO_PROXY", "inner.test,.local");
    Map<String, String> expected =
        Map.of(
            "https://member.test:2379", "proxy",
            "https://inner.test:2379", "",
            "https://a.inner.test:2379", "",
            "https://a.local", "",
            "https://127.0.0.1:2378", "",
            "https://[::1]:2378", "",
            "https://localhost:2378", "");
    expected.forEach(
        (address, proxy) -> {
          Proxies.HttpProxy found = Proxies.of(URI.create(address), variables::get);
          assertEquals(proxy, found == null ? "" : found.host(), address);
          assertEquals(proxy.isEmpty() ? "" : "ann:pass@word", found == null ? "" : found.login(), address);
        });
    assertNull(Proxies.of(URI.create("http://member.test"), variables::get));
  }
}
