package io.github.stilelock.internal.machine;

import java.time.Duration;
import java.time.Instant;
import org.jspecify.annotations.Nullable;

/** Tells a running job from the lock of a dead holder, by the answers to W: SPEC.md 13.23. */
final class SignOfLife {
  private @Nullable String firstToken;

  /** A renewal moves the end of the first holder's lease beyond this. A short outage does not. */
  private Instant mark = Instant.MAX;

  private boolean wasSeen;

  void note(Query.Sighting holder, Instant asked, Instant answered) {
    Duration lease = Duration.ofMillis(holder.leaseMillis());
    if (firstToken == null) {
      firstToken = holder.token();
      mark = answered.plus(lease).plus(lease.dividedBy(4));
      return;
    }
    boolean hasChanged = !holder.token().equals(firstToken);
    boolean wasRenewed = asked.plus(lease).isAfter(mark);
    wasSeen |= hasChanged || wasRenewed;
  }

  boolean wasSeen() {
    return wasSeen;
  }
}
