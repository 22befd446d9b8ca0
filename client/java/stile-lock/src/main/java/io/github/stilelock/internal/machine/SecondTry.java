package io.github.stilelock.internal.machine;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The unanswered releases of a key for which no caller may have been waiting when a call began.
 * Their locks must not be the reason why the call finds the key busy: SPEC.md 13.24.
 */
record SecondTry(List<Delivery> releases) {
  /** Returns null if there are none. */
  static @Nullable SecondTry of(Machine machine, String key, long now) {
    if (!machine.releases.containsKey(key)) {
      return null;
    }
    List<Delivery> found = null;
    for (Delivery release : machine.releasesOf(key)) {
      if (release.mayLackCaller(now)) {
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

  boolean hasFastRelease() {
    return releases.stream().anyMatch(Delivery::isUnawaited);
  }

  boolean releasesToken(String token) {
    return releases.stream().anyMatch(release -> release.isOfToken(token));
  }

  boolean areDelivered() {
    return releases.stream().allMatch(Delivery::isDelivered);
  }
}
