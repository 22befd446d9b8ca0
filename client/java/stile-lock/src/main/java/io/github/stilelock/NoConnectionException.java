package io.github.stilelock;

/**
 * No server could be reached, none has accepted the secret, or the secret needs TLS or {@link
 * StileBuilder#plaintext}. The message has the reason for each address.
 */
public final class NoConnectionException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public NoConnectionException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened);
  }
}
