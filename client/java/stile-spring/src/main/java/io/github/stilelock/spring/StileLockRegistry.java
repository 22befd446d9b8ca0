package io.github.stilelock.spring;

import io.github.stilelock.LockOptions;
import io.github.stilelock.LockView;
import io.github.stilelock.Stile;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * A registry of Stile locks. They are fair and reentrant, and are renewed until they are unlocked;
 * see {@link LockView}. The registry caches nothing, so nothing needs to expire. Its locks throw
 * Stile's exceptions; {@link CompatibleLockRegistry} has Spring's.
 */
public final class StileLockRegistry implements LockRegistry<LockView> {
  private final LockViews views;

  /** Creates a registry with the default options and no prefix. It does not close the client. */
  public StileLockRegistry(Stile client) {
    this(client, "", LockOptions.defaults());
  }

  /** Creates a registry whose keys begin with a prefix. */
  public StileLockRegistry(Stile client, String keyPrefix, LockOptions options) {
    this.views = new LockViews(client, keyPrefix, options);
  }

  /**
   * Returns the lock of {@code Stile.keyOf(keyPrefix + lockKey)}.
   *
   * @param lockKey a string, number, UUID or enum constant
   * @throws IllegalArgumentException for other types, whose text may differ between machines
   */
  @Override
  public LockView obtain(Object lockKey) {
    return views.get(lockKey);
  }
}
