import java.io.FileInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Properties;

/** Prints a properties file in the form of {@code env -0}. */
public class PrintProperties {
    public static void main(String[] arguments) throws IOException {
        var properties = new Properties();
        try (var file = new FileInputStream(arguments[0])) {
            properties.load(file);
        }
        for (String name : properties.stringPropertyNames()) {
            System.out.write((name + "=" + properties.getProperty(name) + "\0").getBytes(StandardCharsets.UTF_8));
        }
        System.out.flush();
    }
}
