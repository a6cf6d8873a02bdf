package shop;

import dev.openfeature.sdk.Client;
import io.meridian.config.Live;
import io.meridian.config.spring.MeridianDocument;
import jakarta.validation.constraints.Max;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesScan;
import org.springframework.validation.annotation.Validated;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

// From the page: Spring Boot

@SpringBootApplication
@ConfigurationPropertiesScan
public class Shop {
  public static void main(String[] arguments) {
    SpringApplication.run(Shop.class, arguments);
  }
}

/** Reads the limits every millisecond. Every document of the check has as many seconds as items. */
@RestController
class Reader {
  private final AtomicLong mixed = new AtomicLong();

  Reader(Live<Limits> limits) {
    Thread thread = new Thread(() -> {
      while (true) {
        Limits now = limits.get();
        mixed.addAndGet(now.maxItems() == now.timeout().toSeconds() ? 0 : 1);
        java.util.concurrent.locks.LockSupport.parkNanos(1_000_000);
      }
    });
    thread.setDaemon(true);
    thread.start();
  }

  @GetMapping("/mixed")
  long mixed() {
    return mixed.get();
  }
}
