import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;

/**
 * Elects one leader among all processes that run this program. Start several, and stop the one that
 * leads:
 *
 * <pre>java -cp stile-lock-VERSION.jar Leader.java 127.0.0.1:5625</pre>
 */
public class Leader {
  public static void main(String[] args) throws InterruptedException {
    var locks = Stile.connect(args[0]);
    // Closing lets the next process lead at once. After a crash it waits for the end of the lease.
    Runtime.getRuntime().addShutdownHook(new Thread(locks::close));
    locks.lead("scheduler", Leader::schedule);
  }

  private static void schedule(StileLock term) throws InterruptedException {
    while (term.isHeld()) {
      System.out.println("leading in term " + term.token());
      Thread.sleep(1000); // Losing the lock interrupts this.
    }
  }
}
