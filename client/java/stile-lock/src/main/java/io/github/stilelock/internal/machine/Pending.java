package io.github.stilelock.internal.machine;

import org.jspecify.annotations.Nullable;

/** A line that was sent and is not answered yet. */
final class Pending {
  /** The sender of a request, which learns what becomes of it. */
  interface Owner {
    void answered(Pending request, Answer answer, long now);

    /** The connection ended before the answer came. */
    default void dropped(Pending request, String reason, long now) {}

    /** The connection fell silent. The request stays pending. */
    default void silent(Pending request, long now) {}

    /**
     * Whether the owner no longer relies on this request, so that its grant may be a repetition.
     */
    default boolean hasMovedOn(Pending request) {
      return false;
    }
  }

  /** A position in a chain of acquires. */
  record Position(Object chain, long index) {
    boolean isBefore(@Nullable Position other) {
      return other != null && chain == other.chain && index < other.index;
    }
  }

  /** What became of the barrier behind an acquire: SPEC.md 13.17. */
  enum Barrier {
    NONE,
    SENT,
    PASSED,
    REFUSED
  }

  final Conn connection;
  final Owner owner;
  final long sentAt;
  final long index;

  /** The token or nonce in the request, or "". */
  final String proof;

  /** For an acquire: the latest deadline among it and the acquires of its key before it. */
  long latestDeadline;

  Barrier barrier = Barrier.NONE;

  /** Shared by acquires of a key that were pending behind each other. */
  Object chain = new Object();

  /**
   * For an acquire that repeats a nonce: its old position, if all before it came from there too.
   */
  @Nullable Position movedFrom;

  Pending(Conn connection, long index, String proof, Owner owner, long sentAt) {
    this.connection = connection;
    this.index = index;
    this.proof = proof;
    this.owner = owner;
    this.sentAt = sentAt;
  }

  Position position() {
    return new Position(chain, index);
  }
}
