package io.github.stilelock;

/** The wait ended without the lock. */
public final class NotGrantedException extends StileException {
  private static final long serialVersionUID = 1L;

  private final boolean unserved;

  /** Creates an exception with a message and the values of its accessors. */
  public NotGrantedException(String message, boolean mayHaveHappened, boolean unserved) {
    super(message, mayHaveHappened);
    this.unserved = unserved;
  }

  /** Returns true if no active server answered in time, so that the key may well be free. */
  public boolean isUnserved() {
    return unserved;
  }
}
