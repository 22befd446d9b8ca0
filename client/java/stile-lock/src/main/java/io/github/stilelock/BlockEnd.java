package io.github.stilelock;

/** Closes the locks at the end of a {@code try}, unless an {@link AsyncBlock} has taken them. */
final class BlockEnd implements AutoCloseable {
  private final Runnable close;
  private boolean cancelled;

  BlockEnd(Runnable close) {
    this.close = close;
  }

  void cancel() {
    cancelled = true;
  }

  @Override
  public void close() {
    if (!cancelled) {
      close.run();
    }
  }
}
