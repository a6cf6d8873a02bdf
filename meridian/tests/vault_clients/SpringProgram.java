import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;

/** Starts with the configuration of Spring Cloud Vault, and prints the secret that it gets. */
@SpringBootConfiguration(proxyBeanMethods = false)
public class SpringProgram {
  public static void main(String[] arguments) {
    try (var context = SpringApplication.run(SpringProgram.class, arguments)) {
      System.out.println("password=" + context.getEnvironment().getProperty("password"));
    }
  }
}
