package io.github.stilelock.internal.machine;

/** What the machine tells the {@link Lifelines}: SPEC.md 13.29. */
public interface ExitListener {
  /** The listener of a client without lifelines. */
  ExitListener NONE = new ExitListener() {};

  /** A server is back, or an address is used for the first time. */
  default void reached(Node node, long now) {}

  /** The client no longer uses a redirect's address, or an address has moved. */
  default void retired(Node node) {}

  /** A grant must outlive the process, which may exit straight after this call. */
  default void untie(String key, String token, long now) {}

  /** Whether an unanswered untie keeps the exit from freeing the other keys. */
  default boolean awaitsUntie() {
    return false;
  }
}
