package io.github.stilelock.shedlock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.Stile;
import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.testing.BusyPool;
import io.github.stilelock.testing.TestServer;
import java.lang.reflect.Field;
import java.time.Duration;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.Logger;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** ShedLock's own tests for providers, and those that are specific to Stile. */
class StileLockProviderTest extends AbstractExtensibleLockProviderIntegrationTest {
  @AutoClose private final TestServer node = new TestServer();
  @AutoClose private final Stile client = Stile.connect(node.addresses());

  /** A node ends no lease in its first 250 ms (SPEC.md 12.4), and some tests use leases of 2 ms. */
  @BeforeEach
  void awaitFirstExpiry() {
    getLockProvider().lock(lockConfig("first", Duration.ofMillis(100), Duration.ZERO));
    await().until(() -> !node.isHeld("shedlock/first"));
  }

  @Override
  protected StileLockProvider getLockProvider() {
    return new StileLockProvider(client);
  }

  /** ShedLock allows a lease as little as 2 ms to end. Its extended leases last 10 seconds. */
  @Override
  protected void assertUnlocked(String name) {
    await()
        .pollDelay(Duration.ZERO)
        .atMost(Duration.ofSeconds(5))
        .until(() -> !node.isHeld("shedlock/" + name));
  }

  @Override
  protected void assertLocked(String name) {
    assertThat(node.isHeld("shedlock/" + name)).isTrue();
  }

  /** ShedLock's own test needs each call to be prompt, which a busy machine can't promise. */
  @Test
  @Override
  public void shouldLockAtLeastFor() {
    Duration least = Duration.ofSeconds(1);
    var task = lockConfig("job", Duration.ofHours(1), least);
    getLockProvider().lock(task).orElseThrow().unlock();
    await().until(() -> getLockProvider().lock(lockConfig("job")).isPresent());
    assertThat(ClockProvider.now()).isAfterOrEqualTo(task.getLockAtLeastUntil());
  }

  @Test
  void failedClientSkipsNoTaskAndLeavesItsKeysToTheirLeases() throws Exception {
    var task = lockConfig("job", Duration.ofHours(1), Duration.ZERO);
    SimpleLock lock = getLockProvider().lock(task).orElseThrow();
    var cause = new IllegalStateException("broken");
    Field driver = Stile.class.getDeclaredField("driver");
    driver.setAccessible(true);
    ((Driver) driver.get(client))
        .execute(now -> {
          throw cause;
        });
    assertThatThrownBy(() -> getLockProvider().lock(lockConfig("other")))
        .isInstanceOf(LockException.class)
        .hasRootCause(cause);
    assertThat(lock.extend(Duration.ofHours(1), Duration.ZERO)).isEmpty();
    assertLocked("job");
  }

  @Test
  void lockAtLeastForOutlivesTheClient() {
    getLockProvider()
        .lock(lockConfig("job", Duration.ofHours(2), Duration.ofHours(1)))
        .orElseThrow()
        .unlock();
    client.close();
    assertLocked("job");
  }

  @Test
  void extensionRunsNoOtherTaskOfAPool() throws Exception {
    SimpleLock lock = getLockProvider().lock(lockConfig("job")).orElseThrow();
    // On a busy machine, a single answer may arrive before the wait for it has begun.
    Callable<?> extend =
        () -> {
          SimpleLock extended = lock;
          for (int i = 0; i < 20; i++) {
            extended = extended.extend(Duration.ofHours(1), Duration.ZERO).orElseThrow();
          }
          return extended;
        };
    assertThat(BusyPool.runsOtherTask(ForkJoinPool.commonPool(), extend)).isFalse();
  }

  @Test
  void errorAfterTheGrantLeavesNoLock() {
    var error = new OutOfMemoryError("on purpose");
    var task =
        new LockConfiguration(ClockProvider.now(), "job", Duration.ofHours(1), Duration.ZERO) {
          @Override
          public Duration getLockAtMostFor() {
            if (node.isHeld("shedlock/job")) {
              throw error;
            }
            return super.getLockAtMostFor();
          }
        };
    assertThatThrownBy(() -> getLockProvider().lock(task)).isSameAs(error);
    assertUnlocked("job");
  }

  @Test
  void taskThatOutlastsLockAtMostForGetsAWarning() throws Exception {
    Field driver = Stile.class.getDeclaredField("driver");
    driver.setAccessible(true);
    Queue<Runnable> timers = ((Driver) driver.get(client)).overrun().getQueue();
    List<String> lines = new CopyOnWriteArrayList<>();
    Logger logger = Logger.getLogger("io.github.stilelock");
    logger.setFilter(line -> lines.add(line.getMessage()));
    try {
      var task = lockConfig("slow", Duration.ofMillis(300), Duration.ZERO);
      SimpleLock lock = getLockProvider().lock(task).orElseThrow();
      String warning = "\"shedlock/slow\" still runs after the loss of its lock";
      await()
          .until(() -> {
            timers.forEach(Runnable::run);
            return lines.stream().anyMatch(line -> line.contains(warning));
          });
      lock.unlock();
    } finally {
      logger.setFilter(null);
    }
  }

  @Test
  void nameMayHaveSpaces() {
    assertThat(getLockProvider().lock(lockConfig("daily report"))).isPresent();
    assertLocked("daily%20report");
  }

  @Test
  void refusesLockAtMostForThatTheServerWouldShorten() {
    assertThatThrownBy(
            () -> getLockProvider().lock(lockConfig("job", Duration.ofDays(2), Duration.ZERO)))
        .isInstanceOf(LockException.class)
        .hasMessageContaining("--max-lease");
    await().untilAsserted(() -> assertUnlocked("job"));
  }

  @Test
  void lateUnlockLeavesTheNextHolderAlone() {
    SimpleLock overrun =
        getLockProvider()
            .lock(lockConfig("job", Duration.ofMillis(200), Duration.ZERO))
            .orElseThrow();
    await().until(() -> getLockProvider().lock(lockConfig("job")).isPresent());
    overrun.unlock();
    assertLocked("job");
  }

  @Test
  void outageIsAnErrorAndNotASkippedTask() {
    node.kill(0);
    assertThatThrownBy(() -> getLockProvider().lock(lockConfig("job")))
        .isInstanceOf(LockException.class);
  }

  @Test
  void taskWaitsForARestartAndThenSkipsOnlyABusyKey() {
    try (var patient = Stile.builder(node.addresses()).retryFor(Duration.ofHours(1)).connect()) {
      var provider = new StileLockProvider(patient);
      node.kill(0);
      var task = CompletableFuture.supplyAsync(() -> provider.lock(lockConfig("job")));
      await().during(Duration.ofMillis(400)).until(() -> !task.isDone());
      node.start(0);
      assertThat(task.join()).isPresent();
      assertThat(provider.lock(lockConfig("job"))).isEmpty();
      task.join().orElseThrow().unlock();
      assertUnlocked("job");
    }
  }

  /** Returns a task that has waited so long for a node. */
  private static LockConfiguration afterWaiting(Duration waited, Duration most, Duration least) {
    return new LockConfiguration(ClockProvider.now().minus(waited), "job", most, least);
  }

  /** Otherwise all machines that have waited out an outage could run a short task in turn. */
  @Test
  void waitForANodeDoesNotUseUpLockAtLeastFor() {
    var task = afterWaiting(Duration.ofMinutes(11), Duration.ofHours(1), Duration.ofMinutes(10));
    getLockProvider().lock(task).orElseThrow().unlock();
    assertLocked("job");
  }

  /** The keep-alive would find its own count ended after 30 minutes, and never extend the lock. */
  @Test
  void keepAliveGetsNoLockThatItWouldNotExtend() {
    var task = afterWaiting(Duration.ofMinutes(31), Duration.ofHours(1), Duration.ZERO);
    var executor = new ScheduledThreadPoolExecutor(0);
    try {
      assertThatThrownBy(() -> new KeepAliveLockProvider(getLockProvider(), executor).lock(task))
          .isInstanceOf(LockException.class)
          .hasMessageContaining("KeepAliveLockProvider");
    } finally {
      executor.shutdownNow();
    }
    assertThat(getLockProvider().lock(task)).isPresent();
  }

  @Test
  void taskThatOutlivesTheClientIsUnlocked() {
    Duration hour = Duration.ofHours(1);
    var brief = getLockProvider().lock(lockConfig("brief", hour, Duration.ZERO)).orElseThrow();
    var spaced = getLockProvider().lock(lockConfig("spaced", hour, hour)).orElseThrow();
    client.close();
    Thread.currentThread().interrupt();
    brief.unlock();
    assertThat(Thread.interrupted()).isTrue();
    spaced.unlock();
    assertThat(node.isHeld("shedlock/brief")).isFalse();
    assertLocked("spaced");
  }

  @Test
  void keepAliveNeitherBlocksNorStopsInAnOutage() {
    var extension = new AtomicReference<Runnable>();
    var manual =
        new ScheduledThreadPoolExecutor(0) {
          @Override
          public ScheduledFuture<?> scheduleAtFixedRate(
              Runnable task, long delay, long period, TimeUnit unit) {
            extension.set(task);
            return null;
          }

          // ShedLock 7.12 schedules each extension by itself.
          @Override
          public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
            extension.set(task);
            return null;
          }
        };
    new KeepAliveLockProvider(getLockProvider(), manual)
        .lock(lockConfig("job", Duration.ofHours(1), Duration.ZERO))
        .orElseThrow();
    node.kill(0);
    var logging = new CompletableFuture<Void>();
    var unblocked = new CompletableFuture<Boolean>();
    Logger log = Logger.getLogger(StileLockProvider.class.getName());
    log.setFilter(entry -> {
      logging.complete(null);
      return unblocked.join();
    });
    try {
      assertThat(CompletableFuture.runAsync(extension.get())).succeedsWithin(Duration.ofSeconds(9));
      assertThat(logging).succeedsWithin(Duration.ofSeconds(60));
    } finally {
      log.setFilter(null);
      unblocked.complete(false);
    }
  }
}
