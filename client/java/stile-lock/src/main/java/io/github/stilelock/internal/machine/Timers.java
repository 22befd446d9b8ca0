package io.github.stilelock.internal.machine;

import java.util.TreeSet;
import java.util.function.LongConsumer;

/** The timers that are set, earliest first. */
public final class Timers {
  public static final long MILLISECOND = 1_000_000;
  public static final long SECOND = 1000 * MILLISECOND;
  public static final long NEVER = Long.MAX_VALUE;

  private final TreeSet<Timer> pending = new TreeSet<>();
  private long sequence;

  /** Returns a stopped timer. The action receives the current time. */
  public Timer create(LongConsumer action) {
    return new Timer(action);
  }

  public long next() {
    return pending.isEmpty() ? NEVER : pending.first().at;
  }

  public void run(long now) {
    while (next() <= now) {
      Timer timer = pending.first();
      timer.stop();
      timer.action.accept(now);
    }
  }

  /** An action that can be scheduled again and again. */
  public final class Timer implements Comparable<Timer> {
    private final LongConsumer action;
    private long at = NEVER;
    private long order;

    private Timer(LongConsumer action) {
      this.action = action;
    }

    long at() {
      return at;
    }

    public void set(long instant) {
      stop();
      at = instant;
      order = ++sequence;
      pending.add(this);
    }

    public void setNoLaterThan(long instant) {
      if (instant < at) {
        set(instant);
      }
    }

    public void stop() {
      if (at != NEVER) {
        pending.remove(this);
        at = NEVER;
      }
    }

    @Override
    public int compareTo(Timer other) {
      return at != other.at ? Long.compare(at, other.at) : Long.compare(order, other.order);
    }
  }
}
