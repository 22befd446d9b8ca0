package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.awaitility.Awaitility.await;

import java.io.File;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.locks.LockSupport;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;

/** A client that can't go on tells every holder, and fails every call: SPEC.md 13.34. */
class FailedClientTest extends WithServer {
  private static final int SEEDS = Integer.getInteger("stile.seeds", 40);
  private static final long PATIENCE_SECONDS = 25;

  /** No lease ends during a test, so only the failure can tell a holder. */
  private static final LockOptions LONG = DEFAULTS.withLease(HOUR);

  private StileBuilder builder() {
    return Stile.builder(node.addresses()).retryFor(HOUR).logger(new Warnings());
  }

  private static CompletableFuture<?> start(ThrowingCallable call) throws Exception {
    return Threads.start(
            () -> {
              call.call();
              return null;
            })
        .result();
  }

  private static void assertFailsWith(Throwable cause, CompletableFuture<?> call) throws Exception {
    Throwable error = call.handle((value, thrown) -> thrown).get(PATIENCE_SECONDS, SECONDS);
    assertThat(error)
        .isInstanceOfAny(ClientClosedException.class, LeaseLostException.class)
        .hasMessageContaining(cause.toString());
    assertThat(error.getCause()).isSameAs(cause);
  }

  private static void work(CountDownLatch begun) throws InterruptedException {
    begun.countDown();
    Thread.sleep(HOUR.toMillis());
  }

  @Test
  void errorAtAnyPointReachesEveryHolderAndCall() throws Exception {
    List<ThreadPoolExecutor> workers = new ArrayList<>(List.of(workersOf(locks)));
    try (StileLock busy = locks.acquire("busy", LONG)) {
      for (int seed = 0; seed < SEEDS; seed++) {
        try {
          Stile failed = failOnce(seed, busy.key());
          workers.add(workersOf(failed));
        } catch (Exception | AssertionError e) {
          throw new AssertionError("seed " + seed, e);
        }
      }
    }
    locks.close();
    await().untilAsserted(() -> assertThat(clientThreads()).isEmpty());
    await().untilAsserted(() -> assertThat(workers).allMatch(ThreadPoolExecutor::isTerminated));
  }

  private Stile failOnce(int seed, String busy) throws Exception {
    String key = seed + "/";
    Throwable cause =
        seed % 2 == 0 ? new OutOfMemoryError("seeded") : new IllegalStateException("seeded");
    var log = new Warnings();
    List<StileEvent> events = new CopyOnWriteArrayList<>();
    try (Stile client =
        builder().logger(log).onEvent(events::add).fastRelease(seed % 3 == 0).connect()) {
      var faults = new Faults(client, cause);
      StileLock plain = client.acquire(key + "plain", LONG);
      long token = client.acquire(key + "resumed", LONG).detach();
      StileLock resumed = client.resume(key + "resumed", token, LONG);
      var told = new CountDownLatch(2);
      plain.onLost(told::countDown);
      resumed.onLost(told::countDown);
      List<CompletableFuture<?>> calls = startBlocks(client, key);
      calls.add(client.acquireAsync(busy, LONG));
      calls.add(start(() -> client.lead(busy, term -> {})));
      calls.add(start(() -> watchForEver(client.watch(busy))));

      faults.raiseAfter(new Random(seed).nextInt(1800));
      calls.add(start(() -> callForEver(client, key + "loop")));

      assertThat(told.await(PATIENCE_SECONDS, SECONDS)).isTrue();
      assertThat(List.of(plain, resumed)).allMatch(lock -> lock.isLost() && !lock.isHeld());
      calls.add(start(() -> client.acquire("later")));
      calls.add(start(() -> client.acquireAll(List.of("a", "b"), LONG)));
      calls.add(start(() -> client.release(plain.key(), plain.token())));
      calls.add(start(() -> plain.keep(HOUR)));
      calls.add(start(resumed::detach));
      calls.add(start(plain::close));
      for (CompletableFuture<?> call : calls) {
        assertFailsWith(cause, call);
      }
      assertThat(client.isConnected()).isFalse();
      await()
          .pollDelay(Duration.ZERO)
          .until(() -> log.errors.contains(cause) && hasLoss(events, resumed, cause));
      return client;
    }
  }

  private static boolean hasLoss(List<StileEvent> events, StileLock lock, Throwable cause) {
    return events.stream()
        .filter(event -> event.kind() == StileEvent.Kind.LOSS && event.token() == lock.token())
        .anyMatch(event -> event.error().getCause() == cause);
  }

  private static List<CompletableFuture<?>> startBlocks(Stile client, String key) throws Exception {
    var begun = new CountDownLatch(4);
    List<CompletableFuture<?>> calls = new ArrayList<>();
    LockGroup.Work<Void, RuntimeException> inGroup =
        group -> {
          work(begun);
          return null;
        };
    calls.add(start(() -> client.runLocked(key + "block", LONG, lock -> work(begun))));
    calls.add(start(() -> client.lead(key + "leader", LONG, lock -> work(begun))));
    calls.add(start(() -> client.runOnce(key + "once", Every.of(HOUR), LONG, lock -> work(begun))));
    calls.add(start(() -> client.callAllLocked(List.of(key + "a", key + "b"), LONG, inGroup)));
    assertThat(begun.await(PATIENCE_SECONDS, SECONDS)).isTrue();
    return calls;
  }

  private static void watchForEver(Watch watch) throws InterruptedException {
    while (true) {
      watch.next();
    }
  }

  private static void callForEver(Stile client, String key) throws InterruptedException {
    while (true) {
      client.runLocked(key, LONG, lock -> lock.keep(HOUR));
      client.acquireAll(List.of(key + "1", key + "2"), LONG).release();
      client.resume(key, client.acquire(key, LONG).detach(), LONG).release();
      StileLock own = client.acquire(key, LONG);
      client.release(key, own.token());
      client.holder(key);
    }
  }

  private static void breakWith(RuntimeException cause, Stile client) throws Exception {
    Faults.driverOf(client)
        .execute(now -> {
          throw cause;
        });
  }

  @Test
  void leadReturnsQuietlyAfterTheCloseOfAFailedClient() throws Exception {
    var cause = new IllegalStateException("broken");
    Stile client = builder().connect();
    breakWith(cause, client);
    assertFailsWith(cause, start(() -> client.lead("door", term -> {})));
    assertThat(client.isClosed()).isFalse();
    client.close();
    assertThat(catchThrowable(() -> client.lead("door", term -> {}))).isNull();
  }

  @Test
  void keyOfAFailedClientIsLeftToItsLease() throws Exception {
    try (Stile client = builder().freeAfterExit(Duration.ZERO).connect()) {
      StileLock lock = client.acquire("door", LONG);
      Thread.sleep(200); // The lifeline opens meanwhile.
      breakWith(new IllegalStateException("broken"), client);
      await().until(lock::isLost);
      await().during(Duration.ofMillis(300)).until(() -> node.isHeld("door"));
    }
  }

  @Test
  void lackOfThreadsHidesNoLossAndNoFailure() throws Exception {
    var cause = new OutOfMemoryError("unable to create native thread");
    try (Stile client = builder().connect()) {
      client.acquire("busy", LONG).detach();
      ThreadPoolExecutor workers = workersOf(client);
      ThreadFactory threads = workers.getThreadFactory();
      CompletableFuture<StileLock> waiting = client.acquireAsync("busy", LONG);
      var begun = new CountDownLatch(1);
      var block = start(() -> client.runLocked("block", LONG, lock -> work(begun)));
      begun.await();
      workers.setThreadFactory(task -> {
        throw cause;
      });
      workers.setKeepAliveTime(0, SECONDS);
      await().until(() -> workers.getPoolSize() == 0);
      node.kill(0); // The next dial needs a thread.

      assertFailsWith(cause, block);
      workers.setThreadFactory(threads);
      assertFailsWith(cause, waiting);
    }
  }

  /** Fills the heap, and keeps it full until its holders are told or their leases are over. */
  static final class FullHeap {
    private static final Duration LEASE = Duration.ofSeconds(3);
    private static volatile Object[] ballast;
    private static volatile boolean leads;
    private static volatile boolean calledBack;

    public static void main(String[] addresses) throws Exception {
      Stile client =
          Stile.builder(addresses[0]).retryFor(Duration.ofHours(1)).onEvent(event -> {}).connect();
      LockOptions options = LockOptions.defaults().withLease(LEASE);
      StileLock plain = client.acquire("plain", options);
      plain.onLost(() -> calledBack = true);
      var leader = new Thread(() -> lead(client, options));
      leader.setUncaughtExceptionHandler((thread, error) -> {});
      leader.setDaemon(true);
      leader.start();
      while (!leads) {
        Thread.sleep(10);
      }
      long giveUpAt = System.nanoTime() + 10 * LEASE.toNanos();
      long fillAt = System.nanoTime();
      while ((leads || !calledBack) && System.nanoTime() < giveUpAt) {
        // Memory that was in use during a fill can fall free, and be enough for the renewals.
        if (System.nanoTime() >= fillAt) {
          fill();
          fillAt = System.nanoTime() + LEASE.toNanos();
        }
        Thread.sleep(10);
      }
      boolean wereTold = !leads && calledBack;
      ballast = null;
      System.out.println("told " + wereTold + ", held " + plain.isHeld());
      try {
        client.acquire("later");
      } catch (ClientClosedException e) {
        System.out.println("cause " + e.getCause());
      }
      client.close();
    }

    private static void lead(Stile client, LockOptions options) {
      try {
        client.lead("leader", options, term -> leadUntilInterrupted());
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    }

    /** This frees no memory, so the heap is still full when the callback is due. */
    private static void leadUntilInterrupted() {
      while (!Thread.interrupted()) {
        LockSupport.parkNanos(1_000_000);
        leads = true;
      }
      leads = false;
      while (!calledBack) {
        LockSupport.parkNanos(1_000_000);
      }
    }

    private static void fill() {
      for (int size = 1 << 16; size > 0; size /= 16) {
        try {
          while (true) {
            var more = new Object[size];
            more[0] = ballast;
            ballast = more;
          }
        } catch (OutOfMemoryError full) {
          // Smaller arrays may still fit.
        }
      }
    }
  }

  @Test
  void holdersAreToldWhileTheHeapStaysFull() throws Exception {
    assertThat(outputOf(FullHeap.class))
        .contains("told true, held false", "cause java.lang.OutOfMemoryError");
  }

  private String outputOf(Class<?> main) throws Exception {
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    var builder =
        new ProcessBuilder(java, "-Xmx16m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp");
    String classes = "target/classes" + File.pathSeparator + "target/test-classes";
    builder.command().addAll(List.of(classes, main.getName(), node.addresses()));
    Process program = builder.redirectErrorStream(true).start();
    try {
      assertThat(program.waitFor(90, SECONDS)).as("the program has ended").isTrue();
      return new String(program.getInputStream().readAllBytes(), UTF_8);
    } finally {
      program.destroyForcibly();
    }
  }
}
