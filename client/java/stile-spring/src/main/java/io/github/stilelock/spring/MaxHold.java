package io.github.stilelock.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Limits how long a {@link WithLock} method holds its lock, in place of {@code stile.max-hold}. At
 * the limit the lock counts as lost, and the method is interrupted (SPEC.md 13.28). The limit
 * includes the time until the caller's transaction has ended. A reentrant call has the limit of the
 * call that has taken the lock.
 *
 * <p>The bean fails to start if the method lacks {@code @WithLock}.
 */
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@Documented
public @interface MaxHold {
  /** Returns the limit, such as {@code "5m"}. It may contain {@code ${placeholders}}. */
  String value();
}
