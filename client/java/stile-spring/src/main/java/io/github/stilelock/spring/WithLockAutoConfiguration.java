package io.github.stilelock.spring;

import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.SearchStrategy;
import org.springframework.context.annotation.Bean;

/**
 * Applies {@link WithLock}. It ignores {@code stile.enabled}, so that no method runs without its
 * lock unnoticed.
 */
@AutoConfiguration
public final class WithLockAutoConfiguration {
  @Bean
  @ConditionalOnMissingBean(search = SearchStrategy.CURRENT)
  static WithLockPostProcessor stileWithLockPostProcessor() {
    return new WithLockPostProcessor();
  }
}
