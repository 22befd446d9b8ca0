import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import java.time.Duration;

/**
 * Ends with an open client that holds a lock, waits for another, has used all its threads, and is
 * looking up three names.
 */
class Forgetful {
  public static void main(String[] addresses) throws InterruptedException {
    var locks = Stile.builder(addresses[0]).name("forgetful").retryFor(Duration.ofMinutes(1)).onEvent(event -> {}).connect();
    locks.acquire("door").keepAsync(Duration.ofHours(1)).join();
    locks.acquireAsync("door", LockOptions.defaults());
    locks.acquire("lost", LockOptions.defaults().withMaxHold(Duration.ofMillis(1)));
    locks.holder("door");
    while (lookups() < 3) {
      Thread.sleep(10);
    }
    System.out.println("finished");
  }

  private static long lookups() {
    return Thread.getAllStackTraces().values().stream()
        .filter(stack -> java.util.Arrays.toString(stack).contains("InetAddress.getAllByName"))
        .count();
  }
}
