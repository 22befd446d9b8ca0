import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import java.time.Duration;

/** Ends with an open client that holds a lock, waits for another, and has used all its threads. */
class Forgetful {
  public static void main(String[] addresses) throws InterruptedException {
    var locks = Stile.builder(addresses[0]).retryFor(Duration.ofMinutes(1)).onEvent(event -> {}).connect();
    locks.acquire("door").keepAsync(Duration.ofHours(1)).join();
    locks.acquireAsync("door", LockOptions.defaults());
    locks.acquire("lost", LockOptions.defaults().withMaxHold(Duration.ofMillis(1)));
    locks.holder("door");
    System.out.println("finished");
  }
}
