package io.github.stilelock;

/**
 * No server confirmed a release within 5 seconds, or the record of {@link Stile#runOnce} in time.
 * The client goes on sending the release of a lock that it held, and the lock ends with its lease
 * at the latest.
 */
public final class UndeliveredException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message. */
  public UndeliveredException(String message) {
    super(message, true);
  }
}
