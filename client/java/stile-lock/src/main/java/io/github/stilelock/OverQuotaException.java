package io.github.stilelock;

/** The client's account has reached a limit. A later try may succeed (SPEC.md 10.5). */
public final class OverQuotaException extends RefusedException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public OverQuotaException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened, "over-quota");
  }
}
