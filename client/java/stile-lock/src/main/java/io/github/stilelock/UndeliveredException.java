package io.github.stilelock;

/**
 * No server confirmed a release within 5 seconds. If it did not arrive, the lease ends the lock.
 */
public final class UndeliveredException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message. */
  public UndeliveredException(String message) {
    super(message, true);
  }
}
