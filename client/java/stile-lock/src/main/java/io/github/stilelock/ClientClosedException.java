package io.github.stilelock;

/**
 * The client was closed before or during the call, or it has failed. In that case the {@linkplain
 * #getCause cause} is the error that has ended the client.
 */
public final class ClientClosedException extends StileException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message and the value of {@link #mayHaveHappened()}. */
  public ClientClosedException(String message, boolean mayHaveHappened) {
    super(message, mayHaveHappened);
  }
}
