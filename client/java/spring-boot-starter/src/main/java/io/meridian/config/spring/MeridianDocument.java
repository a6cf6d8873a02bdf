package io.meridian.config.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Binds a class with {@code @ConfigurationProperties} from a document, and provides it as the bean {@code Live<CLASS>}.
 *
 * <p>Each change creates and validates a new object, so a reader never sees a part of a change. The document's fields are the properties
 * below the prefix; the application's own properties are their defaults. An invalid document is rejected, and the last object stays.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface MeridianDocument {
  /** The name of the document, such as {@code limits}. */
  String value();

  /** Whether the application starts with its own properties if there is neither a document nor a cached one. */
  boolean optional() default false;
}
