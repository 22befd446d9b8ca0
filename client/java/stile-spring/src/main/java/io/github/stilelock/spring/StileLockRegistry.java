package io.github.stilelock.spring;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.LockOptions;
import io.github.stilelock.LockView;
import io.github.stilelock.Stile;
import java.util.UUID;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * A registry of Stile locks. They are fair and reentrant, and are renewed until they are unlocked;
 * see {@link LockView}. The registry caches nothing, so nothing needs to expire.
 */
public final class StileLockRegistry implements LockRegistry<LockView> {
  private final Stile client;
  private final String keyPrefix;
  private final LockOptions options;

  /** Creates a registry with the default options and no prefix. It does not close the client. */
  public StileLockRegistry(Stile client) {
    this(client, "", LockOptions.defaults());
  }

  /** Creates a registry whose keys begin with a prefix. */
  public StileLockRegistry(Stile client, String keyPrefix, LockOptions options) {
    this.client = requireNonNull(client, "client");
    this.keyPrefix = requireNonNull(keyPrefix, "keyPrefix");
    this.options = requireNonNull(options, "options");
  }

  /**
   * Returns the lock of {@code Stile.keyOf(keyPrefix + lockKey)}.
   *
   * @param lockKey a string, number, UUID or enum constant
   * @throws IllegalArgumentException for other types, whose text may differ between machines
   */
  @Override
  public LockView obtain(Object lockKey) {
    requireNonNull(lockKey, "lockKey");
    if (!(lockKey instanceof CharSequence
        || lockKey instanceof Number
        || lockKey instanceof UUID
        || lockKey instanceof Enum)) {
      throw new IllegalArgumentException(
          "lockKey is a " + lockKey.getClass().getName() + ": convert it to a string");
    }
    return client.asLock(Stile.keyOf(keyPrefix + lockKey), options);
  }
}
