package io.meridian.config.spring;

import io.meridian.config.ConfigScope;
import io.meridian.config.Document;
import io.meridian.config.Live;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationContextAware;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;

/** Replaces the bean of each class with {@link MeridianDocument} by a live value of that class. */
final class LivePropertiesRegistrar implements BeanFactoryPostProcessor, ApplicationContextAware {
  private ConfigurableApplicationContext context;

  @Override
  public void setApplicationContext(ApplicationContext application) {
    context = (ConfigurableApplicationContext) application;
  }

  @Override
  public void postProcessBeanFactory(ConfigurableListableBeanFactory factory) {
    BeanDefinitionRegistry registry = (BeanDefinitionRegistry) factory;
    for (String name : factory.getBeanDefinitionNames()) {
      Class<?> type = factory.getType(name, false);
      MeridianDocument annotation = type == null ? null : AnnotatedElementUtils.findMergedAnnotation(type, MeridianDocument.class);
      if (annotation != null) {
        RootBeanDefinition live = new RootBeanDefinition();
        live.setTargetType(ResolvableType.forClassWithGenerics(Live.class, type));
        live.setInstanceSupplier(() -> open(type, annotation));
        live.setDestroyMethodName("close");
        registry.registerBeanDefinition(name + ".live", live);
        registry.removeBeanDefinition(name);
        registry.registerBeanDefinition(name, refusal(type, annotation));
      }
    }
  }

  private <T> Live<T> open(Class<T> type, MeridianDocument annotation) {
    Document document = context.getBean(ConfigScope.class).document(annotation.value());
    DocumentBinder<T> binder = new DocumentBinder<>(type, context);
    return annotation.optional() ? document.live(binder, binder.withoutDocument()) : document.live(binder);
  }

  /** A plain object would silently miss all changes, and a proxy would show a part of one between two calls. */
  private static RootBeanDefinition refusal(Class<?> type, MeridianDocument annotation) {
    RootBeanDefinition plain = new RootBeanDefinition(type);
    plain.setLazyInit(true);
    plain.setInstanceSupplier(
        () -> {
          String name = type.getSimpleName();
          throw new IllegalStateException(
              name + " follows the document " + annotation.value() + ": inject Live<" + name + ">, and call get() for each use");
        });
    return plain;
  }
}
