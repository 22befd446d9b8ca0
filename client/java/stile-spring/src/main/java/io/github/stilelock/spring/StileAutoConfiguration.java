package io.github.stilelock.spring;

import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import io.github.stilelock.StileBuilder;
import io.micrometer.core.instrument.MeterRegistry;
import java.io.File;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.Supplier;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.ssl.PropertiesSslBundle;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.ssl.SslBundle;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.ApplicationListener;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.util.Assert;

/**
 * Provides a {@link Stile} client from the {@link StileProperties}, and a {@link StileLockRegistry}
 * and a {@link CompatibleLockRegistry} if Spring Integration is present. With Micrometer it adds
 * {@link StileMetrics}, and with Actuator a health indicator. The application's own beans replace
 * them, and {@code stile.enabled=false} leaves them out.
 *
 * <p>The client also reads the variables of {@link Stile#fromEnv}, where no property replaces them.
 */
@AutoConfiguration
@ConditionalOnProperty(name = "stile.enabled", matchIfMissing = true)
@EnableConfigurationProperties(StileProperties.class)
@Import(HealthConfiguration.class)
public final class StileAutoConfiguration {
  @Bean
  @ConditionalOnMissingBean
  Stile stile(
      StileProperties properties,
      ObjectProvider<SslBundles> sslBundles,
      ConfigurableEnvironment environment,
      ObjectProvider<StileEventListener> listeners) {
    checkUnit(environment, "stile.connect-timeout");
    checkUnit(environment, "stile.max-hold");
    checkUnit(environment, "stile.free-after-exit");
    StileBuilder builder = Variables.builder(environment, properties);
    builder.onlyListed(properties.onlyListed());
    builder.fastRelease(properties.fastRelease());
    if (properties.maxHold() != null) {
      builder.maxHold(properties.maxHold());
    }
    if (properties.freeAfterExit() != null) {
      builder.freeAfterExit(properties.freeAfterExit());
    }
    listeners
        .orderedStream()
        .reduce(StileAutoConfiguration::both)
        .ifPresent(all -> builder.onEvent(all::onEvent));
    Optional.ofNullable(properties.name()).ifPresent(builder::name);
    Optional.ofNullable(properties.secret()).ifPresent(builder::secret);
    Optional.ofNullable(properties.secretFile()).map(File::toPath).ifPresent(builder::secretFile);
    Optional.ofNullable(properties.retryFor()).ifPresent(builder::retryFor);
    Optional.ofNullable(properties.connectTimeout()).ifPresent(builder::connectTimeout);
    if (properties.sslBundle() != null) {
      useBundle(builder, sslBundles.getObject(), properties.sslBundle());
    }
    return builder.connect();
  }

  @Bean
  static ConfigurationPropertiesBindHandlerAdvisor stileReadsItsOwnDurations(
      ConfigurableEnvironment environment) {
    return parent -> Variables.leavingDurations(new HiddenValues(parent, environment), environment);
  }

  private static StileEventListener both(StileEventListener first, StileEventListener second) {
    return event -> {
      try {
        first.onEvent(event);
      } finally {
        second.onEvent(event);
      }
    };
  }

  /** A bundle without CAs of its own keeps those of the URL: SPEC.md 13.36. */
  private static void useBundle(StileBuilder builder, SslBundles bundles, String name) {
    SslBundle first = bundles.getBundle(name);
    // A bundle that the application has registered may have trust managers without a trust store.
    boolean hasNoCas =
        first instanceof PropertiesSslBundle && first.getStores().getTrustStore() == null;
    if (hasNoCas) {
      builder.tlsCertificate(
          reloading(bundles, name, bundle -> bundle.getManagers().getKeyManagers()));
    } else {
      builder.tls(reloading(bundles, name, SslBundle::createSslContext));
    }
  }

  private static <T> Supplier<T> reloading(
      SslBundles bundles, String name, Function<SslBundle, T> part) {
    var current = new AtomicReference<>(part.apply(bundles.getBundle(name)));
    bundles.addBundleUpdateHandler(name, bundle -> current.set(part.apply(bundle)));
    return current::get;
  }

  /** Spring reads a bare number as milliseconds. Whoever writes a small one means seconds. */
  private static void checkUnit(Environment environment, String property) {
    String text = Binder.get(environment).bind(property, String.class).orElse("").strip();
    Assert.state(
        !text.matches("\\+?\\d{1,3}"),
        () -> "%s=%s means milliseconds: write %2$ss or %2$sms".formatted(property, text));
  }

  /**
   * Tasks that finish during a graceful shutdown need the client and their beans. Boot creates its
   * own executor first, so Spring would otherwise wait for those tasks only at the very end.
   */
  @Bean
  static ApplicationListener<ContextClosedEvent> stileClosesAfterExecutors(
      ConfigurableListableBeanFactory beans) {
    return event -> {
      for (String client : beans.getBeanNamesForType(Stile.class, false, false)) {
        for (Class<?> type : List.of(Executor.class, TaskScheduler.class)) {
          for (String executor : beans.getBeanNamesForType(type, false, false)) {
            beans.registerDependentBean(client, executor);
          }
        }
      }
    };
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(MeterRegistry.class)
  static class MetricsConfiguration {
    @Bean
    @ConditionalOnMissingBean
    StileMetrics stileMetrics() {
      return new StileMetrics();
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(LockRegistry.class)
  @ConditionalOnMissingBean(LockRegistry.class)
  static class RegistryConfiguration {
    private final String keyPrefix;
    private final LockOptions options;

    RegistryConfiguration(StileProperties properties, Environment environment) {
      checkUnit(environment, "stile.registry.lease");
      Duration lease = properties.registry().lease();
      options = lease == null ? LockOptions.defaults() : LockOptions.defaults().withLease(lease);
      keyPrefix = properties.registry().keyPrefix();
    }

    @Bean
    @Primary
    StileLockRegistry stileLockRegistry(Stile client) {
      return new StileLockRegistry(client, keyPrefix, options);
    }

    @Bean
    CompatibleLockRegistry stileCompatibleLockRegistry(Stile client) {
      return new CompatibleLockRegistry(client, keyPrefix, options);
    }
  }
}
