package io.github.stilelock.internal;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The fast releases of a key that were unanswered when an acquire began. Their locks must not be
 * the reason for its timeout: SPEC.md 13.24.
 */
record FastReleases(List<Release> releases) {
  /** Returns null if there are none. */
  static @Nullable FastReleases of(Machine machine, String key) {
    if (machine.unawaited == 0 && machine.owed.isEmpty()) {
      return null;
    }
    List<Release> found = null;
    for (Release release : machine.releasesOf(key)) {
      if (release.isUnawaited()) {
        found = found == null ? new ArrayList<>(1) : found;
        found.add(release);
      }
    }
    return found == null ? null : new FastReleases(found);
  }

  /** Returns a release that has not ended, or null. */
  @Nullable Release underWay() {
    return releases.stream().filter(release -> !release.isDone()).findAny().orElse(null);
  }

  /** Whether all had taken effect before the acquire's request on this connection. */
  boolean cameFirstOn(@Nullable Connection connection) {
    return connection != null
        && releases.stream().allMatch(release -> release.firstCopyConfirmedOn() == connection);
  }

  boolean areDelivered() {
    return releases.stream().allMatch(Release::isDelivered);
  }
}
