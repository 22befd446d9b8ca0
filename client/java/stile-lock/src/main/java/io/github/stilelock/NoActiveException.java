package io.github.stilelock;

/** Servers answered, but none is active. The message has the reason for each address. */
public final class NoActiveException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public NoActiveException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened);
  }
}
