package io.github.stilelock.internal;

import static io.github.stilelock.internal.Timers.NEVER;
import static io.github.stilelock.internal.Timers.SECOND;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * The queue in front of the user's logger, which may block or throw: SPEC.md 13.34.
 *
 * <p>One thread at a time is the writer. That is a thread of this class, which ends with the queue,
 * or a caller that writes its own warning. No thread waits or calls the logger under the monitor.
 */
public final class Log {
  private static final int MAX_LINES = 1000;
  private static final long MAX_WAIT = SECOND;

  private record Entry(Level level, String message, @Nullable Throwable thrown) {}

  private final long origin = System.nanoTime();
  private final System.Logger logger;

  // The monitor guards the fields below.
  private final Queue<Entry> queue = new ArrayDeque<>();
  private final SimilarWarnings similar =
      new SimilarWarnings(count -> enqueue(new Entry(Level.WARNING, count, null)));
  private long dropped;
  private long countDueAt = NEVER;

  /** Null only if the queue is empty. */
  private @Nullable Thread writer;

  private long writingSince;

  /** Completes when there is no writer. */
  private CompletableFuture<@Nullable Void> idle = CompletableFuture.completedFuture(null);

  /** Registered only while there is something to write, so that an idle log can be collected. */
  private @Nullable Thread exitHook;

  public Log(System.Logger logger) {
    this.logger = logger;
  }

  /** Queues a line, and never waits. */
  public void add(Level level, String message, @Nullable Throwable thrown) {
    enqueue(new Entry(level, message, thrown));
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

  /** Like {@link #warnLater}, for a warning that the calling thread of the user has caused. */
  public void warn(String text, String message, @Nullable Throwable thrown) {
    if (admit(text)) {
      writeOnCaller(new Entry(Level.WARNING, message, thrown));
    }
  }

  /** Warns with the text, followed by the message of the cause. */
  public void warn(String text, Exception cause) {
    warn(text, text + ": " + cause.getMessage(), null);
  }

  /** Writes a warning of the calling thread that concerns no single lock or call. */
  public void warn(String message) {
    writeOnCaller(new Entry(Level.WARNING, message, null));
  }

  /** Logs the counts that are owed, and waits for the queue. The log can still be used. */
  public void flush() {
    synchronized (this) {
      similar.expire(NEVER);
    }
    awaitWritten();
  }

  /** Waits for the queue, for a second at most. */
  public void awaitWritten() {
    awaitIdle(now() + MAX_WAIT);
  }

  private long now() {
    return System.nanoTime() - origin;
  }

  private synchronized boolean admit(String text) {
    boolean admitted = similar.admit(text, now());
    if (!admitted) {
      scheduleCount();
    }
    return admitted;
  }

  /** The machine's timers can't do this, since locks of a closed client cause warnings too. */
  private synchronized void scheduleCount() {
    long next = similar.next();
    if (next < countDueAt) {
      countDueAt = next;
      CompletableFuture.delayedExecutor(next - now(), TimeUnit.NANOSECONDS, Runnable::run)
          .execute(this::logCounts);
    }
    updateExitHook();
  }

  private synchronized void logCounts() {
    countDueAt = NEVER;
    similar.expire(now());
    scheduleCount();
  }

  /**
   * The caller calls the logger itself, because only its thread has its context, such as an MDC.
   */
  private void writeOnCaller(Entry entry) {
    long deadline = now() + MAX_WAIT;
    while (!becomeWriter(Thread.currentThread())) {
      if (!awaitIdle(deadline)) {
        enqueue(entry);
        return;
      }
    }
    try {
      write(entry);
    } finally {
      passOn();
    }
  }

  /** Returns false if the time is up, or if one line has been blocked for a second. */
  private boolean awaitIdle(long deadline) {
    while (true) {
      CompletableFuture<@Nullable Void> awaited;
      long left;
      synchronized (this) {
        if (writer == null) {
          return true;
        }
        left = Math.min(deadline, writingSince + MAX_WAIT) - now();
        boolean isCalledByLogger = writer == Thread.currentThread();
        if (left <= 0 || isCalledByLogger) {
          return false;
        }
        awaited = idle;
      }
      Futures.awaitUninterruptibly(awaited, Duration.ofNanos(left));
    }
  }

  private synchronized boolean becomeWriter(Thread thread) {
    if (writer != null) {
      return false;
    }
    writer = thread;
    writingSince = now();
    idle = new CompletableFuture<>();
    return true;
  }

  private synchronized void enqueue(Entry entry) {
    if (queue.size() >= MAX_LINES) {
      dropped++;
      return;
    }
    queue.add(entry);
    if (writer == null) {
      startWriter();
    }
    updateExitHook();
  }

  private synchronized void startWriter() {
    Thread thread = Driver.daemon("stile-log", this::drain);
    thread.start();
    becomeWriter(thread);
  }

  /** Ends the turn of the writer. A new thread writes what is left. */
  private synchronized void passOn() {
    writer = null;
    idle.complete(null);
    if (!queue.isEmpty()) {
      startWriter();
    }
    updateExitHook();
  }

  private void drain() {
    try {
      for (Entry entry = next(); entry != null; entry = next()) {
        write(entry);
      }
    } finally {
      passOn();
    }
  }

  private synchronized @Nullable Entry next() {
    Entry entry = queue.poll();
    if (dropped > 0) {
      queue.add(new Entry(Level.WARNING, dropped + " log lines were dropped", null));
      dropped = 0;
    }
    writingSince = now();
    return entry;
  }

  private void write(Entry entry) {
    try {
      if (entry.thrown() == null) {
        logger.log(entry.level(), entry.message());
      } else {
        logger.log(entry.level(), entry.message(), entry.thrown());
      }
    } catch (Exception | Error ignored) {
      // There is no other log that could tell of it.
    }
  }

  private synchronized void updateExitHook() {
    boolean isNeeded = writer != null || similar.next() != NEVER;
    try {
      if (isNeeded && exitHook == null) {
        exitHook = Driver.daemon("stile-log-exit", this::flush);
        Runtime.getRuntime().addShutdownHook(exitHook);
      } else if (!isNeeded && exitHook != null) {
        Runtime.getRuntime().removeShutdownHook(exitHook);
        exitHook = null;
      }
    } catch (IllegalStateException | SecurityException ignored) {
      // The JVM is exiting already, or allows no hooks.
    }
  }
}
