package io.github.stilelock.spring;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.LockOptions;
import io.github.stilelock.LockView;
import io.github.stilelock.Stile;
import java.time.Duration;
import java.util.UUID;

/** Maps the keys of a registry to locks. */
record LockViews(Stile client, String keyPrefix, LockOptions options, KeyMapper keyMapper) {
  LockViews {
    requireNonNull(client, "client");
    requireNonNull(keyPrefix, "keyPrefix");
    requireNonNull(options, "options");
  }

  LockViews(Stile client, String keyPrefix, LockOptions options) {
    this(client, keyPrefix, options, new KeyMapper("the LockRegistry"));
  }

  LockViews withLease(Duration lease) {
    return new LockViews(client, keyPrefix, options.withLease(lease), keyMapper);
  }

  LockView get(Object lockKey) {
    requireNonNull(lockKey, "lockKey");
    if (!(lockKey instanceof CharSequence
        || lockKey instanceof Number
        || lockKey instanceof UUID
        || lockKey instanceof Enum)) {
      throw new IllegalArgumentException(
          "lockKey is a " + lockKey.getClass().getName() + ": convert it to a string");
    }
    return client.asLock(keyMapper.keyOf(keyPrefix + lockKey, client), options);
  }
}
