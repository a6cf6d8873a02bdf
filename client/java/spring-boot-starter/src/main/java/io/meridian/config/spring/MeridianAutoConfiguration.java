package io.meridian.config.spring;

import dev.openfeature.sdk.Client;
import dev.openfeature.sdk.FeatureProvider;
import dev.openfeature.sdk.OpenFeatureAPI;
import io.meridian.config.ConfigScope;
import io.meridian.config.KeyValues;
import io.meridian.config.MeridianClient;
import io.meridian.config.openfeature.MeridianFlags;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;

/** Provides the client, the configuration of the application, its live properties, its flags and a health indicator. */
@AutoConfiguration
@EnableConfigurationProperties(MeridianProperties.class)
public class MeridianAutoConfiguration {
  MeridianAutoConfiguration() {}

  @Bean
  @ConditionalOnMissingBean
  MeridianClient meridianClient(MeridianProperties properties) {
    return properties.connect();
  }

  /** Lazy, because an application that uses only keys or secrets needs no name. */
  @Bean
  @Lazy
  @ConditionalOnMissingBean
  ConfigScope meridianConfigScope(MeridianClient client, MeridianProperties properties, Environment environment) {
    return properties.scope(client, environment.getProperty("spring.application.name"));
  }

  /** Its watches use the cache of the properties. */
  @Bean
  @ConditionalOnMissingBean
  KeyValues meridianKeyValues(MeridianClient client, MeridianProperties properties) {
    return properties.keys(client);
  }

  @Bean
  static LivePropertiesRegistrar meridianLiveProperties() {
    return new LivePropertiesRegistrar();
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(MeridianFlags.class)
  @ConditionalOnMissingBean(FeatureProvider.class)
  static class OpenFeature {
    @Bean
    FeatureProvider meridianFeatureProvider(ConfigScope scope) {
      FeatureProvider provider = MeridianFlags.provider(scope);
      OpenFeatureAPI.getInstance().setProviderAndWait(provider);
      return provider;
    }

    /** The parameter lets the provider start first. */
    @Bean
    @ConditionalOnMissingBean
    Client openFeatureClient(FeatureProvider provider) {
      return OpenFeatureAPI.getInstance().getClient();
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(org.springframework.boot.actuate.health.HealthIndicator.class)
  @ConditionalOnProperty(name = HealthReport.ENABLED, matchIfMissing = true)
  static class HealthOfBoot3 {
    @Bean
    @ConditionalOnMissingBean(name = "meridianHealthIndicator")
    org.springframework.boot.actuate.health.HealthIndicator meridianHealthIndicator(MeridianClient client) {
      return () -> {
        HealthReport report = HealthReport.of(client);
        return org.springframework.boot.actuate.health.Health.status(report.status()).withDetails(report.details()).build();
      };
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(org.springframework.boot.health.contributor.HealthIndicator.class)
  @ConditionalOnProperty(name = HealthReport.ENABLED, matchIfMissing = true)
  static class HealthOfBoot4 {
    @Bean
    @ConditionalOnMissingBean(name = "meridianHealthIndicator")
    org.springframework.boot.health.contributor.HealthIndicator meridianHealthIndicator(MeridianClient client) {
      return () -> {
        HealthReport report = HealthReport.of(client);
        return org.springframework.boot.health.contributor.Health.status(report.status()).withDetails(report.details()).build();
      };
    }
  }
}
