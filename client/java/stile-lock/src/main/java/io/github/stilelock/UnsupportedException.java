package io.github.stilelock;

/**
 * The server lacks a profile that the call needs, such as shared locks or values (SPEC.md 10.1).
 */
public final class UnsupportedException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public UnsupportedException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened);
  }
}
