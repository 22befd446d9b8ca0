package io.github.stilelock;

import java.time.Instant;

/** What became of a call of {@link Stile#runOnce}. */
public sealed interface OnceResult {
  /** The work ran here. */
  record Ran() implements OnceResult {}

  /**
   * The work was done before in this period.
   *
   * @param by the name of the client that did it
   * @param at when it was done
   * @param until the end of its period
   */
  record Skipped(String by, Instant at, Instant until) implements OnceResult {}

  /** Somebody holds the key without a record: the work runs there now, or that client is old. */
  record Busy() implements OnceResult {}
}
