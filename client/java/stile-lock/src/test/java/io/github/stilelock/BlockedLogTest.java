package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.ResourceBundle;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Flow;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** A client acts first, and tells afterwards: SPEC.md 13.34. */
class BlockedLogTest extends WithServer {
  private final CompletableFuture<Void> unblocked = new CompletableFuture<>();

  private record OnWarning(Consumer<String> action) implements System.Logger {
    @Override
    public String getName() {
      return "test";
    }

    @Override
    public boolean isLoggable(Level level) {
      return level == Level.WARNING;
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String message, Throwable thrown) {
      if (isLoggable(level)) {
        action.accept(message);
      }
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String message, Object... parameters) {
      log(level, bundle, message, (Throwable) null);
    }
  }

  private StileBuilder patient(StileBuilder builder, Consumer<String> onWarning) {
    return builder.retryFor(HOUR).connectTimeout(HOUR).logger(new OnWarning(onWarning));
  }

  @AfterEach
  void unblock() {
    unblocked.complete(null);
  }

  @Test
  void hookThatThrowsHearsOfEveryLoss() throws Exception {
    List<StileEvent> losses = new CopyOnWriteArrayList<>();
    StileBuilder builder = patient(Stile.builder(node.addresses()), warning -> unblocked.join());
    builder.onEvent(event -> {
      if (event.kind() == StileEvent.Kind.LOSS) {
        losses.add(event);
        throw new AssertionError("broken");
      }
    });
    Stile client = builder.connect();
    List<StileLock> held = List.of(client.acquire("a"), client.acquire("b"));
    client.close();
    await().until(() -> losses.size() == held.size());
  }

  @Test
  void connectionDoesNotWaitForTheWarningAboutItsSecretFile(@TempDir Path files) throws Exception {
    Path secret = Files.writeString(files.resolve("secret"), "open-sesame");
    var variables = Map.of("STILE_ADDRS", node.addresses(), "STILE_SECRET_FILE", secret.toString());
    var warned = new CompletableFuture<String>();
    StileBuilder builder =
        patient(
            Stile.fromEnv(variables),
            warning -> {
              warned.complete(warning);
              unblocked.join();
            });
    Files.writeString(secret, "");
    try (Stile client = builder.connect()) {
      await().until(client::isConnected);
      assertThat(warned.get()).contains("stay in force");
      unblock();
    }
  }

  @Test
  void futureOfABlockDoesNotWaitForTheWarningAboutItsResult() throws Exception {
    Flow.Publisher<Void> lazy = subscriber -> {};
    StileBuilder builder = patient(Stile.builder(node.addresses()), warning -> unblocked.join());
    try (Stile client = builder.connect()) {
      var call = client.callLockedAsync("door", lock -> CompletableFuture.completedFuture(lazy));
      assertThat(call.get(60, TimeUnit.SECONDS)).isSameAs(lazy);
      unblock();
    }
  }

  @Test
  void shortenedLeaseIsInASlowLogWhenItsCallReturns() throws Exception {
    List<String> warnings = new CopyOnWriteArrayList<>();
    Consumer<String> slowly =
        warning -> {
          LockSupport.parkNanos(Duration.ofMillis(30).toNanos());
          warnings.add(warning);
        };
    try (Stile client = patient(Stile.builder(node.addresses()), slowly).connect();
        StileLock lock = client.acquire("door", DEFAULTS.withLease(Duration.ofDays(2)))) {
      assertThat(warnings).anyMatch(text -> text.contains("from 172800 s"));
      lock.keep(Duration.ofDays(3));
      assertThat(warnings).anyMatch(text -> text.contains("from 259200 s"));
      lock.keepAsync(Duration.ofDays(4)).get();
      assertThat(warnings).anyMatch(text -> text.contains("from 345600 s"));
    }
  }

  @Test
  void callerWritesItsShortenedLeaseAndOutlivesALoggerThatThrows() throws Exception {
    List<Thread> writers = new CopyOnWriteArrayList<>();
    Consumer<String> broken =
        warning -> {
          if (warning.contains("shortened")) {
            writers.add(Thread.currentThread());
          }
          throw new AssertionError("broken");
        };
    try (Stile client = patient(Stile.builder(node.addresses()), broken).connect()) {
      StileLock lock = client.acquire("door", days(2));
      lock.keep(Duration.ofDays(3));
      client.resume("door", lock.detach(), days(4)).release();
      client.acquireAll(List.of("a", "b"), days(5)).close();
    }
    assertThat(writers).hasSize(4).containsOnly(Thread.currentThread());
  }

  @Test
  void shortenedLeaseOfALockWithoutRenewalIsQueued() throws Exception {
    List<String> writers = new CopyOnWriteArrayList<>();
    Consumer<String> noteWriter =
        warning -> {
          if (warning.contains("shortened")) {
            writers.add(Thread.currentThread().getName());
          }
        };
    try (Stile client = patient(Stile.builder(node.addresses()), noteWriter).connect()) {
      StileLock lock = client.acquire("door", days(2).withoutRenewal());
      lock.keep(Duration.ofDays(3));
      lock.keepAsync(Duration.ofDays(4)).get();
      client.resume("door", lock.detach(), days(5).withoutRenewal()).release();
      client.acquireAsync("door", days(6).withoutRenewal()).get().release();
      try (LockGroup group = client.acquireAll(List.of("a", "b"), days(7).withoutRenewal())) {
        await().until(() -> writers.size() == 6 && group.isHeld());
      }
    }
    assertThat(writers).containsOnly("stile-log");
  }

  @Test
  void lossDuringABlockedWarningReachesTheHookAndKeepsTheWorkFromStarting() {
    StileBuilder builder = patient(Stile.builder(node.addresses()), warning -> unblocked.join());
    builder.onEvent(event -> {
      if (event.kind() == StileEvent.Kind.LOSS) {
        unblock();
      }
    });
    LockOptions brief = days(2).withMaxHold(Duration.ofMillis(1500));
    try (Stile client = builder.connect()) {
      assertThatThrownBy(() -> client.runLocked("door", brief, lock -> {}))
          .hasMessageContaining("lost before the work began");
    }
  }

  @Test
  void shortenedLeaseIsLoggedWhenItsCallerHasGone() throws Exception {
    List<String> warnings = new CopyOnWriteArrayList<>();
    try (Stile client = patient(Stile.builder(node.addresses()), warnings::add).connect();
        StileLock lock = client.acquire("door")) {
      lock.keepAsync(Duration.ofDays(2)).cancel(false);
      await().until(() -> warnings.toString().contains("from 172800 s"));
      Threads.start(() -> {
        Thread.currentThread().interrupt();
        lock.keep(Duration.ofDays(3));
        return null;
      });
      await().until(() -> warnings.toString().contains("from 259200 s"));
      LockOptions brief = days(4).withWait(Duration.ofSeconds(1));
      assertThatThrownBy(() -> client.acquireAll(List.of("a", "door"), brief))
          .isInstanceOf(NotGrantedException.class);
      await().until(() -> warnings.toString().contains("from 345600 s"));
    }
  }

  @Test
  void futureThatIsCancelledDuringABlockedWarningReleasesItsLock() throws Exception {
    var warned = new CompletableFuture<String>();
    Consumer<String> blocked =
        warning -> {
          warned.complete(warning);
          unblocked.join();
        };
    try (Stile client = patient(Stile.builder(node.addresses()), blocked).connect()) {
      var call = client.acquireAsync("door", days(2));
      assertThat(warned.get()).contains("shortened");
      call.cancel(false);
      locks.acquire("door", DEFAULTS.withWait(Duration.ofSeconds(10))).release();
      unblock();
    }
  }

  @Test
  void threadsOfTheQueuesLiveAsLongAsTheirClient() {
    assertThat(queueThreads()).containsExactly("stile-log");
    locks.close();
    Stile first = Stile.builder(node.addresses()).onEvent(event -> {}).connect();
    Stile second = first.newClient();
    first.close();
    await()
        .untilAsserted(
            () -> assertThat(queueThreads()).containsExactly("stile-events", "stile-log"));
    second.close();
    await().until(() -> queueThreads().isEmpty());
  }

  private List<String> queueThreads() {
    return clientThreads().stream()
        .map(Thread::getName)
        .filter(name -> name.matches("stile-(log|events)"))
        .sorted()
        .toList();
  }

  private static LockOptions days(int lease) {
    return DEFAULTS.withLease(Duration.ofDays(lease));
  }

  /** Ends without closing its client. */
  static final class Program {
    public static void main(String[] addresses) throws Exception {
      StileBuilder builder = Stile.builder(addresses[0]).retryFor(Duration.ofHours(1));
      builder.logger(new OnWarning(System.out::println));
      builder.onEvent(event -> {
        throw new AssertionError("broken");
      });
      Stile client = builder.connect();
      for (int i = 0; i < 6; i++) {
        client.acquire("door").release();
      }
    }
  }

  @Test
  void shortProgramPrintsItsLastLine() throws Exception {
    assertThat(outputOf(Program.class))
        .contains("2 similar warnings were left out: the onEvent hook failed");
  }

  /** Stops its work by an exit, when the hook hears of the loss. */
  static final class ExitsAtLoss {
    public static void main(String[] addresses) throws Exception {
      var exiting = new CompletableFuture<Void>();
      StileBuilder builder = Stile.builder(addresses[0]).retryFor(Duration.ofHours(1));
      builder.logger(new OnWarning(warning -> {}));
      builder.onEvent(event -> {
        if (event.kind() == StileEvent.Kind.LOSS) {
          System.out.println("exits");
          exiting.complete(null);
          System.exit(0);
        }
      });
      builder.connect().acquire("door", LockOptions.defaults().withMaxHold(Duration.ofSeconds(1)));
      exiting.join();
      Thread.sleep(900);
      System.out.println("still works");
    }
  }

  @Test
  void exitDoesNotWaitForTheHookThatHasCalledIt() throws Exception {
    assertThat(outputOf(ExitsAtLoss.class)).contains("exits").doesNotContain("still works");
  }

  private String outputOf(Class<?> main) throws Exception {
    var command = new ArrayList<String>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.addAll(
        List.of("-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path")));
    command.addAll(List.of(main.getName(), node.addresses()));
    Process program = new ProcessBuilder(command).redirectErrorStream(true).start();
    return new String(program.getInputStream().readAllBytes(), UTF_8);
  }
}
