import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import java.time.Duration;

/** README.md says what this program does. */
public class Locks {
  public static void main(String[] args) throws Exception {
    String key = args[1];
    var alone = LockOptions.defaults().withWait(Duration.ofSeconds(20));
    var shared = alone.withShare(2);
    try (var locks = Stile.connect(args[0])) {
      var first = print(locks.acquire(key, alone.withLease(Duration.ofSeconds(3))));
      locks.tryAcquire(key, Duration.ofMillis(3500)).ifPresent(Locks::fail);
      var waiter = locks.acquireAsync(key, alone);
      Thread.sleep(200);
      first.release();
      print(waiter.get()).release();

      var a = print(locks.acquire(key, shared));
      var b = print(locks.acquire(key, shared));
      locks.tryAcquire(key, shared.withWait(Duration.ofSeconds(1))).ifPresent(Locks::fail);
      a.release();
      b.release();
      print(locks.acquire(key, alone)).release();
    }
  }

  private static StileLock print(StileLock lock) {
    System.out.println(Long.toUnsignedString(lock.token()));
    return lock;
  }

  private static void fail(StileLock lock) {
    throw new AssertionError("a held key was granted: " + lock);
  }
}
