package io.github.stilelock;

/** A server refused the request, or the client has too many waiting calls (code {@code limit}). */
public sealed class RefusedException extends StileException
    permits ForbiddenException, OverQuotaException {
  private static final long serialVersionUID = 1L;

  private final String code;

  /** Creates an exception with a message and the values of its accessors. */
  public RefusedException(String message, boolean mayHaveHappened, String code) {
    super(message, mayHaveHappened);
    this.code = code;
  }

  /** Returns the server's error code, such as {@code queue-full} (SPEC.md 5.3). */
  public String code() {
    return code;
  }
}
