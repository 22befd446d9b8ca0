package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ThreadPoolExecutor;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.ExtendWith;

/** A real server and a client for each test. */
@Tag("threads")
@ExtendWith(Threads.class)
abstract class WithServer {
  static final LockOptions DEFAULTS = LockOptions.defaults();
  static final Duration HOUR = Duration.ofHours(1);

  /** A closed client keeps a thread while one of its locks is outstanding. */
  private final Set<Thread> threadsOfEarlierTests = Thread.getAllStackTraces().keySet();

  @AutoClose final TestServer node = new TestServer();
  @AutoClose final Stile locks = Stile.builder(node.addresses()).retryFor(HOUR).connect();

  @BeforeAll
  static void bePatient() {
    Awaitility.setDefaultTimeout(Duration.ofSeconds(25));
    Awaitility.setDefaultPollInterval(Duration.ofMillis(10));
  }

  /**
   * Returns the threads of this test's clients without their workers, because the client of an
   * earlier test may start a worker at any time. {@link #workersOf} has those of one client.
   */
  List<Thread> clientThreads() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().startsWith("stile-"))
        .filter(thread -> !thread.getName().equals("stile-worker"))
        .filter(thread -> !threadsOfEarlierTests.contains(thread))
        .toList();
  }

  static ThreadPoolExecutor workersOf(Stile client) throws ReflectiveOperationException {
    return (ThreadPoolExecutor) Faults.driverOf(client).workers();
  }

  /** Takes a lock from its holder, and has the client notice. */
  void lose(StileLock lock) throws Exception {
    node.breakLock(lock.key());
    Threads.start(() -> assertThatThrownBy(() -> lock.keep(HOUR))).result().join();
  }

  void awaitFree(String key) {
    await().until(() -> !node.isHeld(key));
  }

  /** Repeats a call that the server did not answer within its 200 ms, as on a busy machine. */
  static <T> T served(Callable<T> call) throws Exception {
    while (true) {
      try {
        return call.call();
      } catch (NotGrantedException e) {
        if (!e.isUnserved()) {
          throw e;
        }
      }
    }
  }
}
