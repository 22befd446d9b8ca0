package io.github.stilelock;

/** The client's account may not do this with the key (SPEC.md 10.5). */
public final class ForbiddenException extends RefusedException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public ForbiddenException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened, "forbidden");
  }
}
