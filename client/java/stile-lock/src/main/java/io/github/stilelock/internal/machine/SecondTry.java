package io.github.stilelock.internal.machine;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The fast releases of a key that were unanswered when an acquire began. Their locks must not be
 * the reason for its timeout: SPEC.md 13.24.
 */
record SecondTry(List<Delivery> releases) {
  /** Returns null if there are none. */
  static @Nullable SecondTry of(Machine machine, String key) {
    if (machine.unawaited == 0 && machine.owed.isEmpty()) {
      return null;
    }
    List<Delivery> found = null;
    for (Delivery release : machine.releasesOf(key)) {
      if (release.isUnawaited()) {
        found = found == null ? new ArrayList<>(1) : found;
        found.add(release);
      }
    }
    return found == null ? null : new SecondTry(found);
  }

  /** Returns a release that has not ended, or null. */
  @Nullable Delivery underWay() {
    return releases.stream().filter(release -> !release.isDone()).findAny().orElse(null);
  }

  /** Whether all had taken effect before the acquire's request on this connection. */
  boolean cameFirstOn(@Nullable Conn connection) {
    return connection != null
        && releases.stream().allMatch(release -> release.firstCopyConfirmedOn() == connection);
  }

  boolean areDelivered() {
    return releases.stream().allMatch(Delivery::isDelivered);
  }
}
