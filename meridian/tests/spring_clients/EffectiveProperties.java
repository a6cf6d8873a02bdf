import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import java.util.TreeMap;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.EnumerablePropertySource;

/**
 * Starts a service for each line of the input, and prints its properties as a line of JSON; started by run.py.
 *
 * <p>A line has the name of the service, a space, and its active profiles.
 */
@EnableAutoConfiguration
public class EffectiveProperties {
    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var lines = new Scanner(System.in, StandardCharsets.UTF_8);
        while (lines.hasNextLine()) {
            String[] words = lines.nextLine().split(" ", 2);
            var service = new SpringApplicationBuilder(EffectiveProperties.class).web(WebApplicationType.NONE).properties(
                    "spring.main.banner-mode=off",
                    "spring.application.name=" + words[0],
                    "spring.profiles.active=" + words[1]);
            try (var context = service.run(arguments)) {
                System.out.write(json.writeValueAsBytes(properties(context.getEnvironment())));
                System.out.println();
            }
        }
    }

    /** A placeholder stays if nothing defines it: real files refer to variables of their deployment. */
    private static String value(ConfigurableEnvironment environment, String name) {
        try {
            return environment.getProperty(name);
        } catch (IllegalArgumentException unresolved) {
            return environment.resolvePlaceholders("${" + name + "}");
        }
    }

    /** The values of all names that a config server or a local file sets. */
    private static Map<String, String> properties(ConfigurableEnvironment environment) {
        var found = new TreeMap<String, String>();
        var sourceOfList = new HashMap<String, String>();
        for (var source : environment.getPropertySources()) {
            boolean isFile = source.getName().startsWith("configserver:") || source.getName().startsWith("Config resource");
            if (isFile && source instanceof EnumerablePropertySource<?> names) {
                for (String name : names.getPropertyNames()) {
                    // Spring binds a list from the first source that has it, and ignores the elements of longer ones below.
                    String list = name.replaceFirst("\\[\\d{1,2}].*", "[]");
                    if (!list.equals(name) && !sourceOfList.computeIfAbsent(list, any -> source.getName()).equals(source.getName())) {
                        continue;
                    }
                    // Spring's server writes the name 404 of YAML as [404]. Programs must find the value with both spellings.
                    String dotted = name.replaceAll("\\[(\\d{3})]", ".$1");
                    for (String spelling : new String[] {name, dotted, dotted.replaceAll("\\.(\\d{3})$", "[$1]")}) {
                        found.put(spelling, value(environment, spelling));
                    }
                }
            }
        }
        return found;
    }
}
