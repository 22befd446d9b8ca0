package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;

/** The pauses between tries: 5 ms, doubling to 250 ms (SPEC.md 13.7). */
final class Backoff {
  static final long MAX = 250 * MILLISECOND;

  private Backoff() {}

  static long after(int failures) {
    return Math.min((5 * MILLISECOND) << Math.min(failures, 6), MAX);
  }
}
