package io.github.stilelock;

/** A call to the lock servers failed. */
public abstract class StileException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private final boolean mayHaveHappened;

  StileException(String message, boolean mayHaveHappened) {
    super(message);
    this.mayHaveHappened = mayHaveHappened;
  }

  /**
   * Returns false if the call certainly changed nothing (SPEC.md 13.14). A failed acquire needs no
   * cleanup either way: the client releases whatever a server may have granted.
   */
  public boolean mayHaveHappened() {
    return mayHaveHappened;
  }
}
