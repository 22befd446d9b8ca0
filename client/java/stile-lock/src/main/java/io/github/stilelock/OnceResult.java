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

  /**
   * The key was still held at the end of the wait, without a record: by work that runs now, by an
   * ordinary lock, or by work that has left no record, as with permits or servers without values.
   */
  record Busy() implements OnceResult {}
}
