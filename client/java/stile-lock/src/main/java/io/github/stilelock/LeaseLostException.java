package io.github.stilelock;

/** The lock ended before its holder released it, so another client may hold it now. */
public class LeaseLostException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public LeaseLostException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened);
  }
}
