/** The work of the README's Worker. After the interrupt, it goes on until its input ends. */
class Reports {
  static void writeNext() throws InterruptedException {
    try {
      System.out.println("working");
      Thread.sleep(Long.MAX_VALUE);
    } finally {
      System.out.println("stopping");
      new java.util.Scanner(System.in).hasNext();
      System.out.println("stopped");
    }
  }
}
