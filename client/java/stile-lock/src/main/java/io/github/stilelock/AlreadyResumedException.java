package io.github.stilelock;

/**
 * Another caller has {@linkplain Stile#resume resumed} this lock, as when a job queue delivers a
 * job twice. That caller may have died since, so try again later (SPEC.md 13.22).
 */
public final class AlreadyResumedException extends LeaseLostException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message. */
  public AlreadyResumedException(String message) {
    super(message, false);
  }
}
