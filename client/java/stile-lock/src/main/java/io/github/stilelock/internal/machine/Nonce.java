package io.github.stilelock.internal.machine;

import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** The nonce of an acquire, and what servers may know of it: SPEC.md 9. */
final class Nonce {
  /** Requests with this nonce that are pending on connections that fell silent: SPEC.md 13.10. */
  final List<Pending> stranded = new ArrayList<>();

  /** Empty until a server with the profile "resume" is asked. */
  String value = "";

  /** A server may have a place in its queue, or a grant, for this nonce. */
  boolean known;

  /** The nonce must be cancelled if the acquire ends without a lock. */
  boolean unsettled;

  /** A request may have left a grant that no answer will tell of. */
  boolean mayHaveGrant;

  /** The keep that was to confirm a grant got no answer, so a server may still read it. */
  boolean keepLost;

  /** Where the nonce was last sent, if it was moved from there. */
  Pending.@Nullable Position movedFrom;

  /**
   * Whether the nonce must not be repeated behind this acquire of the same key: SPEC.md 9.9.
   *
   * <p>If the nonce has the lock, its answer would wait behind requests that wait for that lock.
   * That cannot happen if all those stood before it in the chain that they came from.
   */
  boolean clashesWith(@Nullable Pending last) {
    return known && last != null && (last.movedFrom == null || !last.movedFrom.isBefore(movedFrom));
  }

  /** Removes and returns a stranded request whose connection answers again. */
  @Nullable Pending takeRevived() {
    for (int i = 0; i < stranded.size(); i++) {
      if (stranded.get(i).connection.isUsable()) {
        return stranded.remove(i);
      }
    }
    return null;
  }
}
