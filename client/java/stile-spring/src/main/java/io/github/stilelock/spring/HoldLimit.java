package io.github.stilelock.spring;

import io.github.stilelock.Holder;
import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import org.jspecify.annotations.Nullable;

/**
 * Fails a transaction that keeps a rival waiting for too long, or does nothing. Neither the
 * database nor the server can see a deadlock that involves a key and a transaction. Any other
 * transaction may last as long as it likes.
 */
final class HoldLimit {
  /**
   * The times of the limit.
   *
   * @param commit how long after its method a lock may keep a rival waiting, or be idle
   * @param deadlock how long such a transaction may itself wait out of key order
   * @param pause between two rounds of questions for waiters
   */
  record Times(Duration commit, Duration deadlock, Duration pause) {
    static final Times DEFAULT =
        new Times(Duration.ofSeconds(60), Duration.ofSeconds(5), Duration.ofSeconds(1));
  }

  private static final int MAX_QUESTIONS = 200;
  private static final String WANTED =
      "when another caller waited for the key, perhaps in a deadlock";
  private static final String IDLE = "and its thread had not run for that long";
  private static final String DEADLOCK =
      "probably a deadlock: this transaction waits for \"%s\", and holds \"%s\" until its commit,"
          + " for which another caller waits. Try the transaction again. To avoid this, lock the"
          + " keys sorted as strings. A method with waitFor has no such limit";

  private final OpenTransaction transaction;
  private final Times times;
  private final Idleness idleness = new Idleness();
  private final Queue<PostponedRelease> unasked = new ArrayDeque<>();

  private HoldLimit(OpenTransaction transaction, Times times) {
    this.transaction = transaction;
    this.times = times;
  }

  /** Watches the transaction of this thread for as long as it holds locks. */
  static void start(OpenTransaction transaction, Times times) {
    Thread.ofVirtual().name("stile-hold-limit").start(new HoldLimit(transaction, times)::watch);
  }

  private void watch() {
    do {
      try {
        Thread.sleep(times.pause());
        expireIfIdle();
        ask();
      } catch (NoConnectionException | NoActiveException | InterruptedException ignored) {
        // Nobody waits during an outage, and nobody else has this thread.
      }
    } while (transaction.staysWatched());
  }

  private void expireIfIdle() {
    if (idleness.hasLasted(times.commit())) {
      transaction.locks().forEach(lock -> expireIfOverdue(lock, IDLE));
    }
  }

  private void expireIfOverdue(PostponedRelease lock, String circumstance) {
    lock.expireIfOverdue(circumstance, () -> transaction.noteLoss(lock));
  }

  /** Every cycle of waits has one whose transaction holds a later key, which the next one wants. */
  private void ask() throws InterruptedException {
    KeyWait wait = transaction.keyWait();
    KeyWait longWait = wait != null && wait.hasLasted(times.deadlock()) ? wait : null;
    if (unasked.isEmpty()) {
      List<PostponedRelease> locks = transaction.locks();
      locks.stream().filter(lock -> matters(lock, longWait)).forEach(unasked::add);
    }
    for (int asked = 0; asked < MAX_QUESTIONS && !unasked.isEmpty(); asked++) {
      PostponedRelease lock = unasked.remove();
      if (!matters(lock, longWait) || !isWanted(lock)) {
        continue;
      }
      expireIfOverdue(lock, WANTED);
      if (longWait != null && isDeadlock(longWait, lock)) {
        longWait.fail(DEADLOCK.formatted(longWait.key(), lock.key()));
      }
    }
  }

  private static boolean matters(PostponedRelease lock, @Nullable KeyWait wait) {
    boolean isLater = wait != null && wait.isBefore(lock.key());
    return lock.lock().isHeld() && (isLater || lock.isOverdue());
  }

  /** If the servers never tell of waiters, a deadlock must end all the same. */
  private static boolean isWanted(PostponedRelease lock) throws InterruptedException {
    try {
      return lock.client().holder(lock.key()).filter(HoldLimit::mayHaveWaiters).isPresent();
    } catch (NoConnectionException | NoActiveException outage) {
      throw outage;
    } catch (StileException refusal) {
      return true;
    }
  }

  private static boolean mayHaveWaiters(Holder holder) {
    return holder.waiting().orElse(1) > 0;
  }

  /** A key that passes from holder to holder is only busy. */
  private boolean isDeadlock(KeyWait wait, PostponedRelease lock) throws InterruptedException {
    if (!wait.isBefore(lock.key())) {
      return false;
    }
    Duration held = heldFor(wait.client(), wait.key()).orElse(Duration.ZERO);
    return held.compareTo(times.deadlock()) >= 0;
  }

  private static Optional<Duration> heldFor(Stile client, String key) throws InterruptedException {
    try {
      return client.holder(key).flatMap(Holder::heldFor);
    } catch (StileException unknown) {
      return Optional.empty();
    }
  }
}
