package io.github.stilelock.spring;

import io.github.stilelock.ForbiddenException;
import io.github.stilelock.Stile;
import io.github.stilelock.UnsupportedException;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnExpression;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The health indicator {@code stile}: up while an active node answers. It takes no lock. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnExpression(
    "${management.health.stile.enabled:${management.health.defaults.enabled:true}}")
@ConditionalOnMissingBean(name = {"stileHealthIndicator", "stileHealthContributor"})
final class HealthConfiguration {
  /** Longer than a failover, and shorter than the client's retries. */
  private static final int PATIENCE_SECONDS = 3;

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(HealthIndicator.class)
  static class Boot4 {
    @Bean
    HealthIndicator stileHealthIndicator(
        ObjectProvider<Stile> clients, StileProperties properties) {
      return () ->
          problem(clients, properties)
              .map(problem -> Health.down().withDetail("error", problem))
              .orElseGet(Health::up)
              .build();
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(org.springframework.boot.actuate.health.HealthIndicator.class)
  static class Boot3 {
    @Bean
    org.springframework.boot.actuate.health.HealthIndicator stileHealthIndicator(
        ObjectProvider<Stile> clients, StileProperties properties) {
      return () ->
          problem(clients, properties)
              .map(problem ->
                  org.springframework.boot.actuate.health.Health.down()
                      .withDetail("error", problem))
              .orElseGet(org.springframework.boot.actuate.health.Health::up)
              .build();
    }
  }

  private static Optional<String> problem(
      ObjectProvider<Stile> clients, StileProperties properties) {
    // An account that may use the registry may ask for this key. Others are refused, but only by
    // an active node (SPEC.md 10.5).
    String key = Stile.keyOf(properties.registry().keyPrefix() + "health");
    return clients.stream().flatMap(client -> problem(client, key).stream()).findFirst();
  }

  private static Optional<String> problem(Stile client, String key) {
    var question = new FutureTask<>(() -> client.holder(key));
    var thread = new Thread(question, "stile-health");
    thread.setDaemon(true);
    thread.start();
    try {
      question.get(PATIENCE_SECONDS, TimeUnit.SECONDS);
      return Optional.empty();
    } catch (ExecutionException e) {
      boolean answered =
          e.getCause() instanceof ForbiddenException
              || e.getCause() instanceof UnsupportedException;
      return answered ? Optional.empty() : Optional.of(e.getCause().toString());
    } catch (TimeoutException e) {
      return Optional.of("no active node answered within " + PATIENCE_SECONDS + " seconds");
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.of("the check was interrupted");
    } finally {
      question.cancel(true);
    }
  }
}
