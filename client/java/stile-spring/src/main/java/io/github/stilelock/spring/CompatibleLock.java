package io.github.stilelock.spring;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockView;
import io.github.stilelock.StileException;
import io.github.stilelock.StileLock;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import org.jspecify.annotations.Nullable;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.dao.DataAccessResourceFailureException;

/**
 * A {@link LockView} with the exceptions of Spring's {@code JdbcLockRegistry}: locking throws a
 * {@link CannotAcquireLockException}, unlocking a lost lock a {@link
 * ConcurrentModificationException}, and renewing one an {@link IllegalStateException}. Their cause
 * is the {@link StileException}.
 */
public sealed class CompatibleLock implements Lock permits LeasedLock {
  private final LockView view;

  CompatibleLock(LockView view) {
    this.view = view;
  }

  /** Returns the lock that this thread holds, which has the token. See {@link LockView#current}. */
  public StileLock current() {
    return view.current();
  }

  @Override
  public void lock() {
    try {
      view.lock();
    } catch (StileException e) {
      throw cannotAcquire(e);
    }
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    try {
      view.lockInterruptibly();
    } catch (StileException e) {
      throw cannotAcquire(e);
    }
  }

  @Override
  public boolean tryLock() {
    try {
      return view.tryLock();
    } catch (StileException e) {
      throw cannotAcquire(e);
    }
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    try {
      return view.tryLock(time, unit);
    } catch (StileException e) {
      throw cannotAcquire(e);
    }
  }

  private static CannotAcquireLockException cannotAcquire(StileException e) {
    return new CannotAcquireLockException(e.getMessage(), e);
  }

  @Override
  public void unlock() {
    try {
      view.unlock();
    } catch (LeaseLostException e) {
      throw new ConcurrentModificationException(e.getMessage(), e);
    } catch (StileException e) {
      throw new DataAccessResourceFailureException(e.getMessage(), e);
    }
  }

  void renew(Duration lease) {
    try {
      view.current().keep(lease);
    } catch (LeaseLostException e) {
      throw new IllegalStateException(e.getMessage(), e);
    } catch (StileException | InterruptedException e) {
      if (e instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      throw new DataAccessResourceFailureException("cannot renew " + view, e);
    }
  }

  @Override
  public Condition newCondition() {
    return view.newCondition();
  }

  @Override
  public boolean equals(@Nullable Object other) {
    return other instanceof CompatibleLock that && view.equals(that.view);
  }

  @Override
  public int hashCode() {
    return view.hashCode();
  }

  @Override
  public String toString() {
    return view.toString();
  }
}
