package io.github.stilelock.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Skips a {@link WithLock} method, without an exception or a log line, if its key is busy. The call
 * waits for the key only if there is a {@link WithLock#waitFor}. Without one, it rides out a
 * failover, but a restart only with {@code stile.retry-for}. The call waits for a slow answer, also
 * beyond {@code waitFor}. If no active server answers in time, the call throws (SPEC.md 13.25).
 *
 * <p>This prevents overlapping runs, not repeated ones. With a cron schedule, use {@link
 * io.github.stilelock.Stile#runOnce}.
 *
 * <p>A skipped call returns null, or an empty {@code Optional} if that is its return type. The bean
 * fails to start if the method has a primitive result, or lacks {@code @WithLock}.
 */
@Target(ElementType.METHOD)
@Retention(RetentionPolicy.RUNTIME)
@Documented
public @interface SkipIfBusy {}
