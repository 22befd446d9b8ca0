package io.github.stilelock.internal.machine;

import io.github.stilelock.LeaseLostException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The second lock of a resumed lock, which proves that no other caller has resumed it: SPEC.md
 * 13.22.
 */
public final class Claim {
  /** How long one acquire of a claim waits, so that the release of an earlier claim can arrive. */
  private static final long WAIT_MILLIS = 1000;

  private static final long MIN_ASK_FOR = 5 * Timers.SECOND;

  private static final int MAX_KEY_BYTES = 226;

  /** The value of a claim whose lock is being released. */
  private static final String RELEASED = "released";

  private final Machine machine;
  private final Grant grant;
  private boolean released;

  /** The lease that was last granted for the lock, once the lock has ended. */
  private long lockLeaseMillis;

  Claim(Machine machine, Grant grant) {
    this.machine = machine;
    this.grant = grant;
  }

  /** Returns the terms of the claim on a lock. */
  public static Terms terms(Terms lock, long token) {
    return new Terms(key(lock.key(), token), WAIT_MILLIS, lock.leaseMillis(), 1, true, false);
  }

  /** Returns how long a caller asks again while no server serves its wait for a claim. */
  public static long askFor(@Nullable Duration retryFor) {
    return retryFor == null ? MIN_ASK_FOR : Math.max(MIN_ASK_FOR, retryFor.toNanos());
  }

  static String key(String key, long token) {
    int end = Math.min(key.length(), MAX_KEY_BYTES);
    while (end > 0 && end < key.length() && (key.charAt(end) & 0xC0) == 0x80) {
      end--;
    }
    return key.substring(0, end) + "#resumed-" + Long.toUnsignedString(token);
  }

  /** Returns what is left of the lease, also once it is no longer renewed. Any thread may ask. */
  long remaining(long now) {
    return grant.lossAnnounced() ? 0 : Math.max(0, grant.leaseEnd() - now);
  }

  /** Loses the claim, and so its lock, if the lease has ended. */
  void checkLease(long now) {
    grant.checkLease(now);
  }

  /** Sets what the machine does when the claim is lost. */
  void onLoss(Runnable action) {
    grant.claimFor(action);
  }

  /** Returns the keep that gives the claim the lease of a keep of its lock. */
  public Keep newKeep(long leaseMillis, Keep.Purpose purpose) {
    return new Keep(machine, grant, leaseMillis, purpose);
  }

  public void keep(Keep keep, long now) {
    grant.keep(keep, now);
  }

  /** Returns a future for both keeps. That of the claim fails it only if the lock is lost. */
  public static CompletableFuture<@Nullable Void> both(Keep ofLock, Keep ofClaim, Grant lock) {
    return ofLock.result.thenCompose(kept ->
        ofClaim.result.exceptionally(error -> {
          if (error instanceof LeaseLostException) {
            throw lock.notHeld(true);
          }
          return null;
        }));
  }

  /** Stops the renewal, and leaves the claim to its lease unless a release follows. */
  void lockEnded(long leaseMillis) {
    lockLeaseMillis = leaseMillis;
    grant.forget();
  }

  /** Asks for a record that outlasts the lock, and so every release of the lock. */
  Pending sendRecord(Conn over, Delivery release, long now) {
    long twice = 2 * Math.max(lockLeaseMillis, grant.leaseMillis());
    long millis = Math.min(twice, Wire.MAX_DURATION.toMillis());
    return grant.sendRecord(over, millis, RELEASED, release, now);
  }

  /** Releases the claim. A closing client waits for that, and its failure is no error. */
  void release(long now) {
    grant.forget();
    if (!released && remaining(now) > 0) {
      released = true;
      grant.newRelease().inBackground().start(grant.connection(), grant.leaseEnd(), now);
    }
  }
}
