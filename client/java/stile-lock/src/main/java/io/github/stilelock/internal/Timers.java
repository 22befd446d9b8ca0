package io.github.stilelock.internal;

import java.util.TreeSet;
import java.util.function.LongConsumer;

/** The timers that are set, earliest first. */
final class Timers {
  static final long MILLISECOND = 1_000_000;
  static final long SECOND = 1000 * MILLISECOND;
  static final long NEVER = Long.MAX_VALUE;

  private final TreeSet<Timer> pending = new TreeSet<>();
  private long sequence;

  /** Returns a stopped timer. The action receives the current time. */
  Timer create(LongConsumer action) {
    return new Timer(action);
  }

  long next() {
    return pending.isEmpty() ? NEVER : pending.first().at;
  }

  void run(long now) {
    while (next() <= now) {
      Timer timer = pending.first();
      timer.stop();
      timer.action.accept(now);
    }
  }

  /** An action that can be scheduled again and again. */
  final class Timer implements Comparable<Timer> {
    private final LongConsumer action;
    private long at = NEVER;
    private long order;

    private Timer(LongConsumer action) {
      this.action = action;
    }

    long at() {
      return at;
    }

    void set(long instant) {
      stop();
      at = instant;
      order = ++sequence;
      pending.add(this);
    }

    void setNoLaterThan(long instant) {
      if (instant < at) {
        set(instant);
      }
    }

    void stop() {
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
