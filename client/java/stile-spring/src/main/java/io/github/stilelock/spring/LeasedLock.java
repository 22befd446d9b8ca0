package io.github.stilelock.spring;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.springframework.integration.support.locks.DistributedLock;

/** A lock with a lease for each call. Only Spring Integration 7 can load this class. */
final class LeasedLock extends CompatibleLock implements DistributedLock {
  private final LockViews views;
  private final String lockKey;

  private LeasedLock(LockViews views, Object lockKey) {
    super(views.get(lockKey));
    this.views = views;
    this.lockKey = lockKey.toString();
  }

  /** With a constructor in its place, the verifier would load this class along with the caller. */
  static CompatibleLock create(LockViews views, Object lockKey) {
    return new LeasedLock(views, lockKey);
  }

  @Override
  public void lock(Duration ttl) {
    withLease(ttl).lock();
  }

  @Override
  public boolean tryLock(Duration waitTime, Duration ttl) throws InterruptedException {
    return withLease(ttl).tryLock(TimeUnit.NANOSECONDS.convert(waitTime), TimeUnit.NANOSECONDS);
  }

  private CompatibleLock withLease(Duration ttl) {
    return new CompatibleLock(views.withLease(ttl).get(lockKey));
  }
}
