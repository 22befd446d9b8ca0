package io.github.stilelock.spring;

import io.github.stilelock.LockedCallable;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import java.lang.reflect.Method;
import java.util.List;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.util.ClassUtils;

/**
 * One call of a {@link WithLock} method, whose lock is held until the caller's transactions have
 * ended. Spring does not see statements, so a method counts as writing in those transactions unless
 * its {@code @Transactional} suspends them.
 */
final class CallInTransaction {
  /** Spring ignores {@code readOnly} of a method that joins a transaction, and so does this. */
  static boolean mayJoin(Method method, ConfigurableBeanFactory beans) {
    var source = new AnnotationTransactionAttributeSource(/* publicMethodsOnly= */ false);
    source.setEmbeddedValueResolver(new EmbeddedValueResolver(beans));
    var declared = source.getTransactionAttribute(method, method.getDeclaringClass());
    if (declared == null) {
      return true;
    }
    int propagation = declared.getPropagationBehavior();
    return propagation != TransactionDefinition.PROPAGATION_REQUIRES_NEW
        && propagation != TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
  }

  /** Acquires the lock, and runs a block as {@link Stile#callLocked} does. */
  interface Locker {
    @Nullable Object callLocked(LockedCallable<@Nullable Object, Exception> block) throws Exception;
  }

  private final String name;
  private final MethodInvocation call;
  private final List<OpenTransaction> written;
  private final LockedCallable<@Nullable Object, Exception> block;
  private final @Nullable OpenTransaction innermost = OpenTransaction.innermost();

  private boolean isPostponed;
  private @Nullable Object result;
  private @Nullable Throwable failure;

  CallInTransaction(
      String name,
      MethodInvocation call,
      List<OpenTransaction> written,
      LockedCallable<@Nullable Object, Exception> block) {
    this.name = name;
    this.call = call;
    this.written = written;
    this.block = block;
  }

  /** Runs the method under a new lock. */
  @Nullable Object acquire(Stile client, HoldLimit.Times limit, Locker locker) throws Exception {
    Object returned =
        locker.callLocked(lock -> {
          boolean joined = run(lock);
          boolean awaitsCommit = joined && written.stream().anyMatch(OpenTransaction::canWrite);
          // The block itself reports a loss that has happened by now.
          isPostponed = awaitsCommit && lock.isHeld();
          return isPostponed ? postpone(client, lock, limit) : outcome();
        });
    return isPostponed ? outcome() : returned;
  }

  /** Returns the future that makes the client hold the lock beyond the block. */
  private Object postpone(Stile client, StileLock lock, HoldLimit.Times limit) {
    var release = new PostponedRelease(client, lock, name, limit);
    written.forEach(transaction -> transaction.hold(release));
    release.blockReturned(result);
    return release.released();
  }

  /** Runs the method under the lock that a transaction of this thread has from an earlier call. */
  @Nullable Object reenter(PostponedRelease release) throws Exception {
    release.blockBegins(name);
    try {
      boolean joined = release.interruptingAtLoss(() -> run(release.lock()));
      if (joined) {
        written.forEach(transaction -> transaction.hold(release));
      }
      checkNotLost(release);
      return outcome();
    } finally {
      release.blockReturned(result);
    }
  }

  /** As in any block, the method's own exception wins, unless the loss has interrupted it. */
  private void checkNotLost(PostponedRelease release) {
    if (!release.isLost()) {
      return;
    }
    RuntimeException loss = release.loss("during the call of " + name);
    if (failure != null && !(failure instanceof InterruptedException)) {
      failure.addSuppressed(loss);
      return;
    }
    loss.initCause(failure);
    throw loss;
  }

  /**
   * Returns whether the method may have written in the caller's transactions. That includes a
   * method that has failed, because the caller may commit all the same.
   */
  private boolean run(StileLock lock) {
    takeNameOfLastInner();
    try {
      result = block.call(lock);
    } catch (Exception | Error e) {
      failure = e;
    }
    // With the manager of another database, the method has had a transaction of its own.
    String lastInner = takeNameOfLastInner();
    return lastInner == null || !lastInner.equals(nameOfOwnTransaction());
  }

  private @Nullable String takeNameOfLastInner() {
    return innermost == null ? null : innermost.takeNameOfLastInner();
  }

  /** Spring names a transaction after the method whose annotation has begun it. */
  private String nameOfOwnTransaction() {
    Object target = call.getThis();
    Class<?> type = target == null ? null : AopUtils.getTargetClass(target);
    return ClassUtils.getQualifiedMethodName(call.getMethod(), type);
  }

  private @Nullable Object outcome() throws Exception {
    if (failure instanceof Error error) {
      throw error;
    }
    if (failure instanceof Exception exception) {
      throw exception;
    }
    return result;
  }
}
