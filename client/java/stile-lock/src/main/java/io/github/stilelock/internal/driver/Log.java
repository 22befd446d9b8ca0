package io.github.stilelock.internal.driver;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.internal.machine.Warning;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * The user's logger, which may block or throw: SPEC.md 13.34. A caller writes its own warnings,
 * because only its thread has its context, such as an MDC. All other lines go through the queue.
 */
public final class Log {
  private static final int MAX_LINES = 1000;

  final Queue queue = new Queue("stile-log");

  private final long origin = System.nanoTime();
  private final System.Logger logger;
  private final AtomicLong dropped = new AtomicLong();
  private final Warning similar =
      new Warning(count -> add(Level.WARNING, count, null), this::logCountsAt);

  public Log(System.Logger logger) {
    this.logger = logger;
  }

  /** Queues a line, and never waits. */
  public synchronized void add(Level level, String message, @Nullable Throwable thrown) {
    if (queue.getQueue().size() < MAX_LINES) {
      queue.execute(() -> write(level, message, thrown));
      return;
    }
    long count = dropped.incrementAndGet();
    if (count == 1) {
      queue.execute(() -> warn(dropped.getAndSet(0) + " log lines were dropped"));
    }
  }

  /** Queues a warning about a single lock or call. The text is the same for all of them. */
  public void warnLater(String text, String message, @Nullable Throwable thrown) {
    if (admit(text)) {
      add(Level.WARNING, message, thrown);
    }
  }

  /** Queues the error of a release that no caller waits for. */
  public void releaseFailed(Throwable error) {
    warnLater("a release failed", String.valueOf(error.getMessage()), null);
  }

  /**
   * Queues a loss that the work's own error does not tell of, because that error takes no
   * suppressed exceptions: SPEC.md 13.32.
   */
  public void lossBehind(Throwable error, String loss) {
    boolean tells = error instanceof LeaseLostException || error.getSuppressed().length > 0;
    if (!tells) {
      warnLater("a lock was lost, and its work has failed", loss, null);
    }
  }

  /** Like {@link #warnLater}, for a warning that the calling thread of the user has caused. */
  public void warn(String text, String message, @Nullable Throwable thrown) {
    if (admit(text)) {
      write(Level.WARNING, message, thrown);
    }
  }

  /** Warns with the text, followed by the message of the cause. */
  public void warn(String text, Exception cause) {
    warn(text, text + ": " + cause.getMessage(), null);
  }

  /** Writes a warning of the calling thread that needs no count. */
  public void warn(String message) {
    write(Level.WARNING, message, null);
  }

  private long now() {
    return System.nanoTime() - origin;
  }

  private synchronized boolean admit(String text) {
    return similar.admit(text, now());
  }

  /** The machine's timers can't do this, since locks of a closed client cause warnings too. */
  private void logCountsAt(long due) {
    CompletableFuture.delayedExecutor(due - now(), TimeUnit.NANOSECONDS, Runnable::run)
        .execute(() -> logCounts(due));
  }

  /** Queues the counts of similar warnings that are due by this time. */
  synchronized void logCounts(long time) {
    similar.expire(time);
  }

  private void write(Level level, String message, @Nullable Throwable thrown) {
    try {
      if (thrown == null) {
        logger.log(level, message);
      } else {
        logger.log(level, message, thrown);
      }
    } catch (Throwable ignored) {
      // There is no other log that could tell of it.
    }
  }
}
