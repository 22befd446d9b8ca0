package io.github.stilelock.spring;

import static org.springframework.core.annotation.AnnotatedElementUtils.hasAnnotation;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.lang.reflect.UndeclaredThrowableException;
import java.time.Duration;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.format.datetime.standard.DurationFormatterUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** One method with {@link WithLock}: its settings, and its calls. */
final class LockedMethod {
  private static final System.Logger LOG = System.getLogger(Stile.class.getPackageName());
  private static final boolean HAS_TRANSACTIONS =
      ClassUtils.isPresent(
          "org.springframework.transaction.support.TransactionSynchronizationManager",
          LockedMethod.class.getClassLoader());

  private final String name;
  private final KeyExpression key;
  private final LockOptions options;
  private final Set<String> warnings = ConcurrentHashMap.newKeySet();

  LockedMethod(Method method, WithLock settings, ConfigurableBeanFactory beans) {
    name = describe(method, settings);
    try {
      checkSynchronous(method);
      key = new KeyExpression(resolve(settings.key(), beans), method, beans);
      options = options(resolve(settings.waitFor(), beans), resolve(settings.lease(), beans));
    } catch (RuntimeException e) {
      throw new IllegalStateException(name + ": " + e.getMessage(), e);
    }
  }

  static String describe(Method method, WithLock settings) {
    return "@WithLock(key = \"%s\") on %s"
        .formatted(settings.key(), ClassUtils.getQualifiedMethodName(method));
  }

  private static String resolve(String text, ConfigurableBeanFactory beans) {
    String resolved = Objects.requireNonNullElse(beans.resolveEmbeddedValue(text), text);
    Assert.isTrue(!resolved.contains("${"), () -> "cannot resolve " + resolved);
    return resolved;
  }

  private static LockOptions options(String wait, String lease) {
    LockOptions options = LockOptions.defaults();
    if (!wait.isEmpty()) {
      options = options.withWait(duration("waitFor", wait));
    }
    return lease.isEmpty() ? options : options.withLease(duration("lease", lease));
  }

  private static Duration duration(String attribute, String text) {
    Assert.isTrue(
        !text.matches("[+-]?\\d+"),
        () -> "%s = \"%s\" has no unit: write %2$ss or %2$sms".formatted(attribute, text));
    return DurationFormatterUtils.detectAndParse(text);
  }

  private static void checkSynchronous(Method method) {
    Class<?> type = method.getReturnType();
    boolean async =
        Future.class.isAssignableFrom(type)
            && (hasAnnotation(method, Async.class)
                || hasAnnotation(method.getDeclaringClass(), Async.class));
    Assert.isTrue(
        async || !(isDeferred(type) || KotlinDetector.isSuspendingFunction(method)),
        "the method returns before its work ends, which the lock would not cover: wait for the"
            + " result in the method, or use Stile.acquireAsync");
  }

  private static boolean isDeferred(Class<?> type) {
    return Stream.of(Future.class, CompletionStage.class, Flow.Publisher.class, Callable.class)
            .anyMatch(deferred -> deferred.isAssignableFrom(type))
        || ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null;
  }

  @Nullable Object call(Stile client, MethodInvocation call) throws Throwable {
    String key = keyOf(call);
    StileLock held = CurrentLock.find(key);
    if (held != null) {
      if (!held.isHeld()) {
        throw new LeaseLostException(held + " was lost before the call of " + name, false);
      }
      return proceed(held, call);
    }
    if (HAS_TRANSACTIONS && TransactionSynchronizationManager.isActualTransactionActive()) {
      warnOnce(
          "was called in an open transaction, which will end after the lock is released: put the"
              + " annotation on the method that begins the transaction");
    }
    try {
      return client.callLocked(key, options, lock -> proceed(lock, call));
    } catch (InterruptedException e) {
      if (ReflectionUtils.declaresException(call.getMethod(), InterruptedException.class)) {
        throw e;
      }
      Thread.currentThread().interrupt();
      throw new CancellationException(name + " was interrupted").initCause(e);
    }
  }

  private String keyOf(MethodInvocation call) {
    try {
      return key.evaluate(call.getArguments());
    } catch (RuntimeException e) {
      throw new IllegalArgumentException(name + ": " + e.getMessage(), e);
    }
  }

  private @Nullable Object proceed(StileLock lock, MethodInvocation call) throws Exception {
    Object result;
    try {
      result = CurrentLock.proceed(lock, call);
    } catch (Exception | Error e) {
      throw e;
    } catch (Throwable e) {
      throw new UndeclaredThrowableException(e);
    }
    if (result instanceof Future<?> future
        ? !future.isDone()
        : result != null && isDeferred(result.getClass())) {
      warnOnce("returned unfinished work, which the lock does not cover: wait for its result");
    }
    return result;
  }

  private void warnOnce(String warning) {
    if (warnings.add(warning)) {
      LOG.log(Level.WARNING, name + " " + warning);
    }
  }
}
