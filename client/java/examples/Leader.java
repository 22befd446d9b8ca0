import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * Elects one leader among all processes that run this program. Start several, and stop the one that
 * leads:
 *
 * <pre>java -cp stile-lock-VERSION.jar Leader.java 127.0.0.1:5625</pre>
 */
public class Leader {
  public static void main(String[] args) {
    var candidate = Thread.currentThread();
    var closed = new CompletableFuture<Void>();
    Runnable stop =
        () -> {
          candidate.interrupt(); // The lock is renewed until the work has stopped.
          closed.completeOnTimeout(null, 20, TimeUnit.SECONDS).join();
        };
    Runtime.getRuntime().addShutdownHook(new Thread(stop));
    try (var locks = Stile.connect(args[0])) {
      locks.lead("scheduler", Leader::schedule);
    } catch (InterruptedException stopped) {
      // The next process leads at once. After a crash it waits for the end of the lease.
    } finally {
      closed.complete(null);
    }
  }

  private static void schedule(StileLock term) throws InterruptedException {
    while (term.isHeld()) {
      System.out.println("leading in term " + term.token());
      Thread.sleep(1000); // Losing the lock interrupts this.
    }
  }
}
