package io.github.stilelock;

import java.time.Duration;

/** How long a candidate pauses before it joins the queue again. Short terms make the pause grow. */
final class LeaderBackoff {
  private static final long MIN_MILLIS = 100;
  private static final long MAX_MILLIS = 30_000;

  /** The longest pause of a candidate whose acquire has failed: SPEC.md 13.20. */
  private static final Duration LEAD_PAUSE_UNSERVED = Duration.ofSeconds(3);

  private long nextMillis = MIN_MILLIS;

  long millisAfterTerm(Duration term) {
    if (term.toMillis() > MAX_MILLIS) {
      nextMillis = MIN_MILLIS;
    }
    return next(MAX_MILLIS);
  }

  long millisAfterFailedAcquire() {
    return next(LEAD_PAUSE_UNSERVED.toMillis());
  }

  private long next(long max) {
    long pause = Math.min(nextMillis, max);
    nextMillis = 2 * pause;
    return pause;
  }
}
