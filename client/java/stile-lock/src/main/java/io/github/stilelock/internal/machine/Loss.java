package io.github.stilelock.internal.machine;

/** The completion that tells the holder of a lost lock. It may run again after an error. */
record Loss(Grant grant) implements Runnable {
  @Override
  public void run() {
    grant.tellLoss();
  }
}
