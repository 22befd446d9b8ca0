package io.github.stilelock.shedlock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockOptions;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileException;
import io.github.stilelock.StileLock;
import io.github.stilelock.internal.driver.Waits;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;

/**
 * A ShedLock provider that keeps its locks in Stile.
 *
 * <p>{@code lockAtMostFor} is the lease, which is not renewed. It must not exceed the servers'
 * {@code --max-lease}, by default 24 hours. The server enforces {@code lockAtLeastFor}, even if
 * this program ends. With the client's {@code freeAfterExit}, that holds only for a task that has
 * ended: a crash during the task frees its key after the delay.
 *
 * <p>A task is skipped only if its lock is taken. The provider waits for an active server as {@link
 * Stile#runIfFree} does, and throws a {@link LockException} if it finds none. An extension throws
 * after 10 seconds, except that of a {@link KeepAliveLockProvider}, which goes on in the
 * background.
 *
 * <p>A task that ends after the client was closed, as in a shutdown, is still unlocked.
 */
public final class StileLockProvider implements ExtensibleLockProvider {
  private static final System.Logger LOGGER = System.getLogger(StileLockProvider.class.getName());
  private static final Duration FAILOVER_TIMEOUT = Duration.ofSeconds(10);
  private static final Duration KEEP_ALIVE_TIMEOUT = Duration.ofSeconds(1);

  /** The keep-alive's thread extends all locks, so it must not wait for the log: SPEC.md 13.34. */
  private static final Executor KEEP_ALIVE_LOG =
      new ThreadPoolExecutor(
          0,
          1,
          1,
          TimeUnit.SECONDS,
          new LinkedBlockingQueue<>(1000),
          StileLockProvider::logThread,
          new ThreadPoolExecutor.DiscardPolicy());

  private final Stile client;
  private final String keyPrefix;

  /** Creates a provider whose keys begin with {@code shedlock/}. It does not close the client. */
  public StileLockProvider(Stile client) {
    this(client, "shedlock/");
  }

  /** Creates a provider whose keys are {@code Stile.keyOf(keyPrefix + name)}. */
  public StileLockProvider(Stile client, String keyPrefix) {
    this.client = requireNonNull(client, "client");
    this.keyPrefix = requireNonNull(keyPrefix, "keyPrefix");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration task) {
    long start = System.nanoTime();
    try {
      return acquireIfFree(task, start).map(lock -> handOut(lock, task, start));
    } catch (StileException | IllegalArgumentException | InterruptedException e) {
      throw failure("lock", task, e);
    }
  }

  private SimpleLock handOut(StileLock lock, LockConfiguration task, long start) {
    try {
      if (isCutShort(lock, task, start)) {
        throw tooLong(lock, task);
      }
      if (isTooLateForKeepAlive(task)) {
        throw new LockException(
            ("cannot lock \"%s\": a server answered only after a third of lockAtMostFor,"
                    + " so the KeepAliveLockProvider might not extend the lock")
                .formatted(task.getName()));
      }
      return new TaskLock(lock, startingNow(task));
    } catch (Throwable e) {
      lock.close();
      throw e;
    }
  }

  private Optional<StileLock> acquireIfFree(LockConfiguration task, long start)
      throws InterruptedException {
    String key = Stile.keyOf(keyPrefix + task.getName());
    var options = LockOptions.defaults().withLease(task.getLockAtMostFor()).withoutRenewal();
    var granted = new AtomicReference<StileLock>();
    while (true) {
      try {
        // Unlike tryAcquire, a block waits for a node. This one leaves the release to unlock,
        // because its future never completes.
        client.callIfFree(
            key,
            options,
            lock -> {
              granted.set(lock);
              return new CompletableFuture<Void>();
            });
        return Optional.ofNullable(granted.get());
      } catch (LeaseLostException | NotGrantedException e) {
        // A lease of a few milliseconds can end before this call does.
        if (granted.get() != null) {
          return Optional.of(granted.get());
        }
        if (since(start).compareTo(FAILOVER_TIMEOUT) > 0) {
          throw e;
        }
      }
    }
  }

  private static Thread logThread(Runnable task) {
    var thread = new Thread(task, "stile-shedlock-log");
    thread.setDaemon(true);
    return thread;
  }

  /** The wait for a node must not use up {@code lockAtLeastFor}. */
  private static LockConfiguration startingNow(LockConfiguration task) {
    return new LockConfiguration(
        ClockProvider.now(), task.getName(), task.getLockAtMostFor(), task.getLockAtLeastFor());
  }

  /**
   * ShedLock's keep-alive first extends half a lease after the grant. It stops silently if {@code
   * lockAtMostFor} has passed by then, which it counts from before the wait for a node.
   */
  private static boolean isTooLateForKeepAlive(LockConfiguration task) {
    Duration left = Duration.between(ClockProvider.now(), task.getLockAtMostUntil());
    Duration needed = task.getLockAtMostFor().dividedBy(3).multipliedBy(2);
    return left.compareTo(needed) < 0 && isCalledByKeepAlive();
  }

  /** The server tells what is left of the lease, in whole milliseconds. */
  private static boolean isCutShort(StileLock lock, LockConfiguration task, long start) {
    return lock.lease().plus(since(start)).plusMillis(1).compareTo(task.getLockAtMostFor()) < 0;
  }

  private static Duration since(long start) {
    return Duration.ofNanos(System.nanoTime() - start);
  }

  private static LockException tooLong(StileLock lock, LockConfiguration task) {
    return new LockException(
        ("lockAtMostFor of \"%s\" is %s, but the servers grant at most %s:"
                + " raise their --max-lease or the account's max-lease")
            .formatted(task.getName(), task.getLockAtMostFor(), lock.lease()));
  }

  private static LockException failure(String verb, LockConfiguration task, Throwable cause) {
    restoreInterrupt(cause);
    return new LockException("cannot " + verb + " \"" + task.getName() + "\"", cause);
  }

  private static void restoreInterrupt(Throwable cause) {
    if (cause instanceof InterruptedException) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * ShedLock's keep-alive holds up the unlock while it extends, and stops for good after one
   * failure. So it must get neither a long wait nor an exception while the lease lasts.
   */
  private static boolean isCalledByKeepAlive() {
    String name = KeepAliveLockProvider.class.getName();
    return StackWalker.getInstance()
        .walk(frames -> frames.anyMatch(frame -> frame.getClassName().startsWith(name)));
  }

  private final class TaskLock extends AbstractSimpleLock {
    private final StileLock lock;

    TaskLock(StileLock lock, LockConfiguration task) {
      super(task);
      this.lock = lock;
    }

    @Override
    protected void doUnlock() {
      Duration rest =
          Duration.between(ClockProvider.now(), lockConfiguration.getLockAtLeastUntil());
      try {
        lock.releaseAfter(rest.isNegative() ? Duration.ZERO : rest);
      } catch (StileException e) {
        if (e instanceof LeaseLostException && client.isClosed()) {
          return; // A closed client reports every lock as lost, but still unlocks it.
        }
        // ShedLock unlocks in a finally block, where an exception would hide that of the task.
        LOGGER.log(
            Level.WARNING,
            "cannot unlock \"" + lockConfiguration.getName() + "\": " + e.getMessage());
      }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration task) {
      long start = System.nanoTime();
      boolean keepAlive = isCalledByKeepAlive();
      try {
        Duration timeout = keepAlive ? KEEP_ALIVE_TIMEOUT : FAILOVER_TIMEOUT;
        CompletableFuture<?> kept = lock.keepAsync(task.getLockAtMostFor());
        if (!Waits.await(kept, timeout.toNanos())) {
          throw new TimeoutException();
        }
        kept.get();
      } catch (ExecutionException e) {
        if (e.getCause() instanceof LeaseLostException) {
          return Optional.empty();
        }
        throw failure("extend", task, e.getCause());
      } catch (TimeoutException | InterruptedException e) {
        if (!keepAlive || e instanceof InterruptedException) {
          throw failure("extend", task, e);
        }
        String warning = "no server has extended \"" + task.getName() + "\" yet";
        KEEP_ALIVE_LOG.execute(() -> LOGGER.log(Level.WARNING, warning));
        return Optional.of(new TaskLock(lock, task));
      }
      if (isCutShort(lock, task, start)) {
        throw tooLong(lock, task);
      }
      return Optional.of(new TaskLock(lock, task));
    }
  }
}
