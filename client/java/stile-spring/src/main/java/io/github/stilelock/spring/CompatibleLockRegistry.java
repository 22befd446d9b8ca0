package io.github.stilelock.spring;

import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import java.time.Duration;
import org.springframework.integration.support.locks.ExpirableLockRegistry;
import org.springframework.integration.support.locks.RenewableLockRegistry;
import org.springframework.util.ClassUtils;

/**
 * A replacement for Spring Integration's JDBC and Redis registries, with their interfaces and
 * exceptions; see {@link CompatibleLock}. It has the keys of {@link StileLockRegistry}, and the two
 * are reentrant with each other.
 *
 * <p>The interfaces are raw, since Spring Integration 6 has no type parameter. So Spring injects
 * this class as a {@code LockRegistry<Lock>} and as a {@code LockRegistry<DistributedLock>}.
 */
@SuppressWarnings("rawtypes")
public final class CompatibleLockRegistry implements ExpirableLockRegistry, RenewableLockRegistry {
  private static final boolean HAS_DISTRIBUTED_LOCK =
      ClassUtils.isPresent(
          "org.springframework.integration.support.locks.DistributedLock",
          CompatibleLockRegistry.class.getClassLoader());

  private final LockViews views;

  /** Creates a registry with the default options and no prefix. It does not close the client. */
  public CompatibleLockRegistry(Stile client) {
    this(client, "", LockOptions.defaults());
  }

  /** Creates a registry whose keys begin with a prefix. */
  public CompatibleLockRegistry(Stile client, String keyPrefix, LockOptions options) {
    this.views = new LockViews(client, keyPrefix, options);
  }

  /**
   * Returns the lock that {@link StileLockRegistry#obtain} would. With Spring Integration 7 it is a
   * {@code DistributedLock}, whose {@code ttl} is the lease: the client renews that too.
   */
  @Override
  public CompatibleLock obtain(Object lockKey) {
    return HAS_DISTRIBUTED_LOCK
        ? LeasedLock.create(views, lockKey)
        : new CompatibleLock(views.get(lockKey));
  }

  /** Does nothing, since the registry caches nothing. */
  @Override
  public void expireUnusedOlderThan(long age) {}

  @Override
  public void renewLock(Object lockKey) {
    CompatibleLock lock = obtain(lockKey);
    lock.renew(lock.current().lease());
  }

  @Override
  public void renewLock(Object lockKey, Duration ttl) {
    obtain(lockKey).renew(ttl);
  }
}
