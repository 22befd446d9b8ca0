/**
 * The work of the README's Worker. After the interrupt, or after the time in the property
 * work.millis, it goes on until its input ends. It fails if that input has a word.
 */
class Reports {
  static void writeNext() throws InterruptedException {
    try {
      System.out.println("working");
      Thread.sleep(Long.getLong("work.millis", Long.MAX_VALUE));
    } finally {
      System.out.println("stopping");
      if (new java.util.Scanner(System.in).hasNext()) {
        Thread.currentThread().setUncaughtExceptionHandler(Reports::printSlowly);
        throw new IllegalStateException("the report has failed");
      }
      System.out.println("stopped");
    }
  }

  /** A JVM that doesn't wait for the report of a failure always ends before this report. */
  private static void printSlowly(Thread thread, Throwable failure) {
    new java.util.concurrent.CompletableFuture<Void>()
        .completeOnTimeout(null, 500, java.util.concurrent.TimeUnit.MILLISECONDS)
        .join();
    failure.printStackTrace();
  }
}
