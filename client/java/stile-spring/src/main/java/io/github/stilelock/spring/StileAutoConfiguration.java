package io.github.stilelock.spring;

import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import io.github.stilelock.StileBuilder;
import java.io.File;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.util.Assert;

/**
 * Provides a {@link Stile} client from the {@link StileProperties}, and a {@link StileLockRegistry}
 * if Spring Integration is present. The application's own beans replace them.
 */
@AutoConfiguration
@EnableConfigurationProperties(StileProperties.class)
public final class StileAutoConfiguration {
  @Bean
  @ConditionalOnMissingBean
  Stile stile(StileProperties properties, ObjectProvider<SslBundles> sslBundles) {
    // A default of localhost would give each machine locks of its own.
    Assert.state(
        !properties.addresses().isEmpty(), "set stile.addresses to host:port of each lock server");
    StileBuilder builder =
        Stile.builder(String.join(",", properties.addresses())).onlyListed(properties.onlyListed());
    Optional.ofNullable(properties.name()).ifPresent(builder::name);
    Optional.ofNullable(properties.secret()).ifPresent(builder::secret);
    Optional.ofNullable(properties.secretFile()).map(File::toPath).ifPresent(builder::secretFile);
    Optional.ofNullable(properties.retryFor()).ifPresent(builder::retryFor);
    if (properties.sslBundle() != null) {
      builder.tls(reloading(sslBundles.getObject(), properties.sslBundle()));
    } else if (properties.tls()) {
      builder.tls();
    }
    return builder.connect();
  }

  private static Supplier<SSLContext> reloading(SslBundles bundles, String name) {
    var context = new AtomicReference<>(bundles.getBundle(name).createSslContext());
    bundles.addBundleUpdateHandler(name, bundle -> context.set(bundle.createSslContext()));
    return context::get;
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(LockRegistry.class)
  static class RegistryConfiguration {
    @Bean
    @ConditionalOnMissingBean(LockRegistry.class)
    StileLockRegistry stileLockRegistry(Stile client, StileProperties properties) {
      Duration lease = properties.registry().lease();
      var options =
          lease == null ? LockOptions.defaults() : LockOptions.defaults().withLease(lease);
      return new StileLockRegistry(client, properties.registry().keyPrefix(), options);
    }
  }
}
