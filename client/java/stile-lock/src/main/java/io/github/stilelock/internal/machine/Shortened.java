package io.github.stilelock.internal.machine;

import java.util.HashSet;
import java.util.Set;

/**
 * Warns once of each length that a user has asked for and a server has not granted: SPEC.md 13.33.
 */
final class Shortened {
  /** A program may compute another lease for each call. */
  private static final int MAX_WARNINGS = 10;

  private final Set<Long> warned = new HashSet<>();

  /** An answer tells only what is left of a lease, so the elapsed time may be missing from it. */
  void check(Grant grant, String key, long askedMillis, long grantedMillis, long elapsed) {
    boolean isShortened = grantedMillis + Wire.ceilMillis(elapsed) + 1 < askedMillis * 99 / 100;
    if (!isShortened || warned.contains(askedMillis) || warned.size() >= MAX_WARNINGS) {
      return;
    }
    warned.add(askedMillis);
    grant.warnCaller(
        ("the node has shortened the lease of \"%s\" from %s s to %s s:"
                + " check its unit, the node's max-lease and the account's limits")
            .formatted(Wire.show(key), Wire.seconds(askedMillis), Wire.seconds(grantedMillis)));
  }
}
