import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.vault.core.VaultTemplate;

/** Reads a secret every second, and writes it as JSON to the file in its first argument; null after a failure. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Shop {
  public static void main(String[] arguments) throws Exception {
    var vault = SpringApplication.run(Shop.class, arguments).getBean(VaultTemplate.class);
    while (true) {
      String result = "null";
      try {
        var object = (Map<?, ?>) vault.read("secret/data/shop/db").getData().get("data");
        result = "\"" + object.get("password") + "\"";
      } catch (RuntimeException failure) {
        System.out.println(failure.getMessage());
      }
      Files.writeString(Path.of(arguments[0]), result);
      Thread.sleep(1000);
    }
  }
}
