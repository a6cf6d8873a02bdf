package io.meridian.config.spring;

import io.meridian.config.InvalidDocumentException;
import io.meridian.config.Parser;
import java.time.temporal.TemporalAmount;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.springframework.beans.BeanUtils;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PlaceholdersResolver;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.convert.ApplicationConversionService;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.unit.DataSize;
import org.springframework.validation.BeanPropertyBindingResult;
import org.springframework.validation.Errors;
import org.springframework.validation.FieldError;
import org.springframework.validation.ObjectError;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.Validated;
import org.springframework.validation.beanvalidation.LocalValidatorFactoryBean;

/**
 * Creates a new object from each document, with Spring Boot's binder and the validation of the class.
 *
 * @param <T> a class with {@code @ConfigurationProperties}
 */
final class DocumentBinder<T> implements Parser<T> {
  /** A class of its own, which is loaded only if the application has Jakarta Validation. */
  private static final class Constraints {
    static Validator validator(ConfigurableApplicationContext context) {
      LocalValidatorFactoryBean validator = new LocalValidatorFactoryBean();
      validator.setApplicationContext(context);
      validator.afterPropertiesSet();
      return validator;
    }
  }

  /** The binder would skip an object or a list in the place of a single value, and the property would silently get its default. */
  private static final class SingleValues extends AbstractBindHandler {
    private final DocumentProperties document;

    SingleValues(DocumentProperties document) {
      this.document = document;
    }

    @Override
    public <V> Bindable<V> onStart(ConfigurationPropertyName name, Bindable<V> target, BindContext context) {
      Class<?> type = target.getType().toClass();
      boolean isSingle = BeanUtils.isSimpleValueType(type) || TemporalAmount.class.isAssignableFrom(type) || type == DataSize.class;
      if (isSingle && document.isContainer(name)) {
        throw new IllegalArgumentException("an object or a list is in the place of a single value");
      }
      return target;
    }
  }

  private final Class<T> type;
  private final ConfigurationProperties annotation;
  private final ConfigurationPropertyName prefix;
  private final Environment environment;
  private final ApplicationConversionService conversions = new ApplicationConversionService();

  /** Null without {@code @Validated}. */
  private final Validator constraints;

  DocumentBinder(Class<T> type, ConfigurableApplicationContext context) {
    this.type = type;
    annotation = AnnotatedElementUtils.findMergedAnnotation(type, ConfigurationProperties.class);
    if (annotation == null) {
      throw new IllegalStateException(type.getName() + " has @MeridianDocument, and needs @ConfigurationProperties, too");
    }
    prefix = ConfigurationPropertyName.of(annotation.prefix());
    environment = context.getEnvironment();
    ApplicationConversionService.addBeans(conversions, context.getBeanFactory(), ConfigurationPropertiesBinding.VALUE);
    try {
      constraints = AnnotatedElementUtils.hasAnnotation(type, Validated.class) ? Constraints.validator(context) : null;
    } catch (NoClassDefFoundError missing) {
      throw new IllegalStateException(type.getName() + " has @Validated: add spring-boot-starter-validation", missing);
    }
  }

  @Override
  public T parse(byte[] json) throws Exception {
    return create(new DocumentProperties(prefix, Parser.tree().parse(json)));
  }

  /** The object with only the application's own properties. */
  T withoutDocument() {
    try {
      return create(new DocumentProperties(prefix, Map.of()));
    } catch (InvalidDocumentException invalid) {
      String problem = "the optional document of %s needs valid defaults in the properties %s, at %s: %s";
      throw new IllegalStateException(problem.formatted(type.getName(), prefix, invalid.path(), invalid.getMessage()), invalid);
    }
  }

  private T create(DocumentProperties document) throws InvalidDocumentException {
    T bound = bind(document);
    Errors errors = new BeanPropertyBindingResult(bound, prefix.toString());
    if (constraints != null) {
      constraints.validate(bound, errors);
    }
    if (bound instanceof Validator own && own.supports(type)) {
      own.validate(bound, errors);
    }
    if (errors.hasErrors()) {
      ObjectError first = errors.getAllErrors().get(0);
      String pointer =
          first instanceof FieldError field ? document.pointer(prefix.append(ConfigurationPropertyName.adapt(field.getField(), '.'))) : "";
      throw new InvalidDocumentException(
          pointer, String.valueOf(first.getDefaultMessage()), "a value that passes the check " + first.getCode());
    }
    return bound;
  }

  private T bind(DocumentProperties document) throws InvalidDocumentException {
    ConfigurationPropertySource own = document.source();
    List<ConfigurationPropertySource> sources = new ArrayList<>(List.of(own));
    ConfigurationPropertySources.get(environment).forEach(sources::add);
    PlaceholdersResolver placeholders = new PropertySourcesPlaceholdersResolver(environment);
    PlaceholdersResolver resolver =
        value -> value instanceof DocumentProperties.Literal literal ? literal.text() : placeholders.resolvePlaceholders(value);
    BindHandler handler = new SingleValues(document);
    if (!annotation.ignoreUnknownFields()) {
      handler = new NoUnboundElementsBindHandler(handler, source -> source == own);
    }
    try {
      return new Binder(sources, resolver, conversions).bindOrCreate(prefix, Bindable.of(type), handler);
    } catch (BindException error) {
      if (error.getCause() instanceof UnboundConfigurationPropertiesException unknown) {
        throw new InvalidDocumentException(
            document.pointer(unknown.getUnboundProperties().iterator().next().getName()), "unknown field", "no such field");
      }
      String reason = String.valueOf(NestedExceptionUtils.getMostSpecificCause(error).getMessage());
      throw new InvalidDocumentException(
          document.pointer(error.getName()), reason, "a valid " + error.getTarget().getType().toClass().getSimpleName());
    }
  }
}
