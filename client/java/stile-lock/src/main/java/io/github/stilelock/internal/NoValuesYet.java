package io.github.stilelock.internal;

/** The cause of a refusal that may pass: a cluster may gain values (SPEC.md 13.20). */
public final class NoValuesYet extends Exception {
  private static final long serialVersionUID = 1L;

  public NoValuesYet() {
    super(
        "a node is down, is starting, runs an older release or has max-cluster-version;"
            + " see stile status",
        null,
        false,
        false);
  }

  public static boolean isCauseOf(Exception error) {
    return error.getCause() instanceof NoValuesYet;
  }
}
