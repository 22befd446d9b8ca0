package io.github.stilelock.spring;

import static org.springframework.core.annotation.AnnotatedElementUtils.findMergedAnnotation;
import static org.springframework.core.annotation.AnnotatedElementUtils.hasAnnotation;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockOptions;
import io.github.stilelock.LockedCallable;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.OverQuotaException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import java.lang.System.Logger.Level;
import java.lang.reflect.Method;
import java.lang.reflect.UndeclaredThrowableException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.format.datetime.standard.DurationFormatterUtils;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** One method with {@link WithLock}: its settings, and its calls. */
final class LockedMethod {
  private static final System.Logger LOG = System.getLogger(Stile.class.getPackageName());
  static final boolean HAS_TRANSACTIONS =
      ClassUtils.isPresent(
          "org.springframework.transaction.support.TransactionSynchronizationManager",
          LockedMethod.class.getClassLoader());
  private static final String STALE_ENTITIES =
      "was called with an open JPA persistence context, which returns entities as they were before"
          + " the lock, so updates can be lost: set spring.jpa.open-in-view=false, or call"
          + " EntityManager.refresh in the method";
  private static final String STALE_TRANSACTION =
      "was called in an open transaction, which may have read its data before the lock, so updates"
          + " can be lost: put the annotation on the method that begins the transaction";
  private static final String OVER_QUOTA =
      "%s. The caller's transaction holds %d keys until its commit: commit in smaller batches, or"
          + " raise the account's max-held";

  private final String name;
  private final boolean mayJoin;
  private final boolean waitsWithoutLimit;
  private final HoldLimit.Times holdLimit;
  private final KeyExpression key;
  private final KeyMapper keyMapper;
  private final LockOptions options;
  private final boolean skipIfBusy;
  private final @Nullable Object skipped;
  private final Set<String> warnings = ConcurrentHashMap.newKeySet();

  LockedMethod(
      Method method, WithLock settings, ConfigurableBeanFactory beans, HoldLimit.Times holdLimit) {
    name = describe(method, settings);
    this.holdLimit = holdLimit;
    keyMapper = new KeyMapper(name);
    try {
      BeanMethods.check(method);
      LateWork.checkSignature(method);
      mayJoin = HAS_TRANSACTIONS && CallInTransaction.mayJoin(method, beans);
      skipIfBusy = hasAnnotation(method, SkipIfBusy.class);
      skipped = skipIfBusy ? resultOfSkip(method.getReturnType()) : null;
      key = new KeyExpression(resolve(settings.key(), beans), method, beans);
      String wait = resolve(settings.waitFor(), beans);
      waitsWithoutLimit = wait.isEmpty() && !skipIfBusy;
      LockOptions basic = options(wait, resolve(settings.lease(), beans));
      MaxHold limit = findMergedAnnotation(method, MaxHold.class);
      options =
          limit == null
              ? basic
              : basic.withMaxHold(duration("@MaxHold", resolve(limit.value(), beans)));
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

  /** Returns what a skipped call returns. */
  private static @Nullable Object resultOfSkip(Class<?> type) {
    Assert.isTrue(
        type == void.class || !type.isPrimitive(),
        () ->
            "with @SkipIfBusy, a skipped call has no %s to return: return void, an Optional or %s"
                .formatted(type, ClassUtils.resolvePrimitiveIfNecessary(type).getSimpleName()));
    return Stream.of(
            Optional.empty(), OptionalInt.empty(), OptionalLong.empty(), OptionalDouble.empty())
        .filter(empty -> empty.getClass() == type)
        .findAny()
        .orElse(null);
  }

  @Nullable Object call(Stile client, MethodInvocation call) throws Throwable {
    String key = keyMapper.keyOf(textOfKey(call), client);
    CurrentLock outer = CurrentLock.find(key);
    if (outer != null) {
      return reenter(outer, call);
    }
    LockedCallable<@Nullable Object, Exception> block = lock -> enter(lock, call);
    try {
      return HAS_TRANSACTIONS
          ? callInTransactions(client, key, call, block)
          : callLocked(client, key, block);
    } catch (InterruptedException e) {
      if (ReflectionUtils.declaresException(call.getMethod(), InterruptedException.class)) {
        throw e;
      }
      Thread.currentThread().interrupt();
      throw new CancellationException(name + " was interrupted").initCause(e);
    }
  }

  private @Nullable Object callInTransactions(
      Stile client,
      String key,
      MethodInvocation call,
      LockedCallable<@Nullable Object, Exception> block)
      throws Exception {
    List<OpenTransaction> joined = mayJoin ? OpenTransaction.active() : List.of();
    if (!joined.isEmpty()) {
      warnOnce(STALE_TRANSACTION);
    } else if (!warnings.contains(STALE_ENTITIES) && isInView()) {
      warnOnce(STALE_ENTITIES);
    }
    joined.forEach(transaction -> transaction.checkNotDoomed(name));
    if (OpenTransaction.innermost() == null) {
      return callLocked(client, key, block);
    }
    PostponedRelease held = OpenTransaction.find(key);
    if (held == null && joined.isEmpty()) {
      return acquireInTransaction(client, key, block);
    }
    var inTransaction = new CallInTransaction(name, call, joined, block);
    return held == null
        ? inTransaction.acquire(client, holdLimit, work -> acquireInTransaction(client, key, work))
        : inTransaction.reenter(held);
  }

  private @Nullable Object acquireInTransaction(
      Stile client, String key, LockedCallable<@Nullable Object, Exception> block)
      throws Exception {
    var wait = new KeyWait(client, key);
    if (waitsWithoutLimit) {
      OpenTransaction.noteWait(wait);
    }
    try {
      return callLocked(
          client,
          key,
          lock -> {
            wait.granted();
            return block.call(lock);
          });
    } catch (InterruptedException e) {
      String deadlock = wait.end();
      throw deadlock == null ? e : new NotGrantedException(name + ": " + deadlock, false, false);
    } catch (OverQuotaException e) {
      throw wait.isGranted() ? e : explain(e);
    } finally {
      wait.end();
    }
  }

  private static OverQuotaException explain(OverQuotaException error) {
    int held = OpenTransaction.countLocks();
    if (held == 0) {
      return error;
    }
    var explained =
        new OverQuotaException(
            OVER_QUOTA.formatted(error.getMessage(), held), error.mayHaveHappened());
    explained.initCause(error);
    return explained;
  }

  private static boolean isInView() {
    return !TransactionSynchronizationManager.isActualTransactionActive()
        && PersistenceContexts.isAnyBound();
  }

  private @Nullable Object callLocked(
      Stile client, String key, LockedCallable<@Nullable Object, Exception> block)
      throws Exception {
    if (!skipIfBusy) {
      return client.callLocked(key, options, block);
    }
    Optional<Object> result = client.callIfFree(key, options, block);
    return result.orElse(skipped);
  }

  private String textOfKey(MethodInvocation call) {
    try {
      return key.evaluate(call.getArguments());
    } catch (RuntimeException e) {
      throw new IllegalArgumentException(name + ": " + e.getMessage(), e);
    }
  }

  private @Nullable Object reenter(CurrentLock outer, MethodInvocation call) throws Exception {
    StileLock lock = outer.lock();
    if (!lock.isHeld()) {
      throw new LeaseLostException(lock + " was lost before the call of " + name, false);
    }
    Object result = CurrentLock.proceed(lock, outer.nested(), () -> proceed(call));
    outer.nested().add(result);
    return result;
  }

  private @Nullable Object enter(StileLock lock, MethodInvocation call) throws Exception {
    var nested = new NestedFutures();
    Object result = null;
    try {
      result = CurrentLock.proceed(lock, nested, () -> proceed(call));
      return result;
    } finally {
      nested.awaitAllBut(result, lock);
    }
  }

  private @Nullable Object proceed(MethodInvocation call) throws Exception {
    try {
      return LateWork.cover(call.proceed(), call.getMethod(), name);
    } catch (Exception | Error e) {
      throw e;
    } catch (Throwable e) {
      throw new UndeclaredThrowableException(e);
    }
  }

  void warnOnce(String warning) {
    if (warnings.add(warning)) {
      LOG.log(Level.WARNING, name + " " + warning);
    }
  }
}
