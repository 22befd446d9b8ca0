package io.github.stilelock;

import org.jspecify.annotations.Nullable;

/** A call to the lock servers failed. */
public abstract class StileException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private final boolean mayHaveHappened;
  private volatile @Nullable String consequence;

  StileException(String message, boolean mayHaveHappened) {
    super(message);
    this.mayHaveHappened = mayHaveHappened;
  }

  /** Has the message begin with what the failure means for the caller, and keeps the type. */
  StileException after(String consequence) {
    this.consequence = consequence;
    return this;
  }

  @Override
  public @Nullable String getMessage() {
    return consequence == null ? super.getMessage() : consequence + ": " + super.getMessage();
  }

  /**
   * Returns false if the call certainly changed nothing (SPEC.md 13.14). A failed acquire needs no
   * cleanup either way: the client releases whatever a server may have granted.
   */
  public boolean mayHaveHappened() {
    return mayHaveHappened;
  }
}
