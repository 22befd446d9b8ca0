package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Grant;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * Warns of work that goes on after the loss of its lock: SPEC.md 13.32.
 *
 * <p>The machine's timers can't do this, because they end with a client that is closed or has
 * failed. This thread is a daemon, and exists only while a warning is pending.
 */
public final class Overrun extends ScheduledThreadPoolExecutor {
  private static final long WARN_AFTER_SECONDS = 5;
  private static final long IDLE_THREAD_MILLIS = 100;
  private static final String TEXT = "still runs after the loss of its lock";
  private static final String HINT =
      "so it may run beside the next holder. Don't swallow an InterruptedException, and stop"
          + " when isHeld() is false. Without renewal, ask for a longer lease";

  private final Log log;

  Overrun(Log log) {
    super(1, task -> Driver.daemon("stile-overrun", task));
    this.log = log;
    setRemoveOnCancelPolicy(true);
    setKeepAliveTime(IDLE_THREAD_MILLIS, TimeUnit.MILLISECONDS);
    allowCoreThreadTimeOut(true);
  }

  /** The locks of one block share {@code hasWarned}, so that the block gets one warning. */
  public Work work(Grant grant, Handle handle, AtomicBoolean hasWarned) {
    return new Work(grant, handle, hasWarned);
  }

  /** The work under one lock. It must not keep the program's lock reachable. */
  public final class Work {
    private final Grant grant;
    private final Handle handle;
    private final AtomicBoolean hasWarned;
    private volatile boolean hasEnded;
    private volatile @Nullable Future<?> timer;

    private Work(Grant grant, Handle handle, AtomicBoolean hasWarned) {
      this.grant = grant;
      this.handle = handle;
      this.hasWarned = hasWarned;
    }

    /** Starts the 5 seconds. Any thread may call this, since it neither blocks nor throws. */
    public void lockWasLost() {
      if (hasEnded) {
        return;
      }
      try {
        timer = schedule(this::warn, WARN_AFTER_SECONDS, TimeUnit.SECONDS);
      } catch (OutOfMemoryError noThread) {
        return; // A warning is not worth the failure of the whole client.
      }
      if (hasEnded) {
        end(); // That call may not have seen the timer.
      }
    }

    /** The lock is released or detached, so no work relies on it any more. */
    public void end() {
      hasEnded = true;
      Future<?> pending = timer;
      if (pending != null) {
        pending.cancel(false);
      }
    }

    private void warn() {
      // A thread that has ended, or a future that was collected, does no more work.
      boolean stillRuns = !hasEnded && handle.fate() == null;
      if (stillRuns && !hasWarned.getAndSet(true)) {
        log.warnLater("work " + TEXT, "the work under " + grant + " " + TEXT + ", " + HINT, null);
      }
    }
  }
}
