import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;

/**
 * Elects one leader among all processes that run this program. Start several, and stop the one that
 * leads:
 *
 * <pre>java -cp stile-lock-1.0.0.jar Leader.java 127.0.0.1:5625</pre>
 */
public class Leader {
  public static void main(String[] args) {
    Thread candidate = Thread.currentThread();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> resign(candidate)));

    try (var locks = Stile.connect(args[0])) {
      locks.lead("scheduler", Leader::schedule);
    } catch (InterruptedException e) {
      System.out.println("resigned");
    }
  }

  private static void schedule(StileLock term) throws InterruptedException {
    while (term.isHeld()) {
      System.out.println("leading in term " + term.token());
      Thread.sleep(1000); // Losing the lock interrupts this.
    }
  }

  /** Lets the next process lead at once. After a crash it has to wait for the end of the lease. */
  private static void resign(Thread candidate) {
    candidate.interrupt();
    try {
      candidate.join(5000);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}
