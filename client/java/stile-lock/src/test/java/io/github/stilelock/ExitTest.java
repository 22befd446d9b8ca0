package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Semaphore;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Holders with freeAfterExit that die, and others that only look dead: SPEC.md 13.29. */
@EnabledOnOs(value = OS.LINUX, disabledReason = "only servers on Linux offer the profile exit")
class ExitTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final String[] TIED = {"plain", "interrupted", "collected", "closed"};
  private static final String[] UNTIED = {"once", "releaseAfter", "detached"};

  private final List<Process> holders = new ArrayList<>();

  /** Holds each key with a client of its own. The key says what happens to the lock. */
  static final class Program {
    private static final Logger LOG = Logger.getLogger(Stile.class.getPackageName());
    private static final Semaphore DECIDED = new Semaphore(0);

    static {
      LOG.setLevel(Level.FINE);
      LOG.setFilter(entry -> {
        if (entry.getMessage().matches(".*(lifeline accepted|a proxy or NAT).*")) {
          DECIDED.release();
        }
        return false;
      });
    }

    public static void main(String[] keys) throws Exception {
      for (String key : keys) {
        hold(key);
      }
      System.gc();
      new ProcessBuilder("true").start().waitFor();
      System.out.println("ready");
      System.in.read();
    }

    private static Stile connect() throws InterruptedException {
      Stile locks =
          Stile.fromEnv()
              .freeAfterExit(Duration.ZERO)
              .retryFor(PATIENCE)
              .connectTimeout(PATIENCE)
              .connect();
      DECIDED.acquire();
      return locks;
    }

    private static void hold(String key) throws InterruptedException {
      Stile locks = connect();
      var options = LockOptions.defaults().withLease(HOUR);
      if (key.equals("once")) {
        locks.runOnce(key, Every.of(HOUR), options.withShare(2), lock -> {});
        return;
      }
      StileLock lock = locks.acquire(key, options);
      switch (key) {
        case "plain" -> lock.onLost(lock::close); // Keeps the lock reachable.
        case "closed" -> locks.close();
        case "releaseAfter" -> lock.releaseAfter(HOUR);
        case "detached" -> {
          lock.detach();
          Runtime.getRuntime().halt(0);
        }
        case "interrupted" -> {
          Thread.getAllStackTraces().keySet().stream()
              .filter(thread -> thread.getName().startsWith("stile-"))
              .forEach(Thread::interrupt);
        }
        default -> {}
      }
    }
  }

  /** Closes its clients in a shutdown hook, and lives on until its input ends. */
  static final class ClosingInAHook {
    public static void main(String[] unused) throws Exception {
      var options = LockOptions.defaults().withLease(HOUR);
      Stile plain = Program.connect();
      plain.acquire("plain", options);
      plain.runOnce("recorded", Every.of(HOUR), options, lock -> {});
      Stile late = Program.connect();
      StileLock lock = late.acquire("late", options);
      Runnable hook =
          () -> {
            plain.close();
            late.close();
            try {
              lock.releaseAfter(HOUR);
            } catch (StileException expected) {
              System.gc();
              System.out.println("closed");
            }
            new Scanner(System.in, UTF_8).hasNext();
          };
      Runtime.getRuntime().addShutdownHook(new Thread(hook));
      System.out.println("ready");
      Thread.sleep(HOUR.toMillis());
    }
  }

  /** Passes a resumed lock on and exits, while another lock keeps the lifeline open. */
  static final class Resuming {
    public static void main(String[] calls) throws Exception {
      Stile locks = Program.connect();
      locks.acquire("other");
      StileLock lock = locks.resume("job", 77, LockOptions.defaults().withLease(HOUR));
      if (calls[0].equals("detach")) {
        lock.detach();
      } else {
        locks.close();
      }
    }
  }

  /** Calls {@code once} or detaches a lock, and has a shutdown hook that closes the client. */
  static final class Owing {
    public static void main(String[] ops) throws Exception {
      var options = LockOptions.defaults().withLease(HOUR);
      Stile locks = Program.connect();
      Runtime.getRuntime().addShutdownHook(new Thread(locks::close));
      System.out.println("ready");
      if (ops[0].equals("F")) {
        locks.runOnce("job", Every.of(HOUR), options, lock -> {});
      } else {
        locks.acquire("job", options).detach();
      }
      Thread.sleep(HOUR.toMillis());
    }
  }

  /**
   * Closes its client while a worker is in a block. The work ignores the interrupt, and ends with a
   * line of input. The arguments are the way to close, and whether the client has freeAfterExit.
   */
  static final class ShuttingDown {
    public static void main(String[] args) throws Exception {
      Stile locks =
          Boolean.parseBoolean(args[1])
              ? Program.connect()
              : Stile.fromEnv().retryFor(PATIENCE).connectTimeout(PATIENCE).connect();
      var working = new Semaphore(0);
      var worker = new Thread(() -> work(locks, working));
      worker.start();
      working.acquire();
      if (args[0].equals("hook")) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> closeAndJoin(locks, worker)));
        System.out.println("ready");
        return;
      }
      try (locks) {
        System.out.println("ready");
      }
      System.out.println("closed");
    }

    private static void work(Stile locks, Semaphore working) {
      try {
        locks.runLocked(
            "job",
            LockOptions.defaults().withLease(HOUR),
            lock -> {
              working.release();
              new Scanner(System.in, UTF_8).hasNext();
            });
      } catch (LeaseLostException | InterruptedException e) {
        System.out.println(e.getMessage());
      }
    }

    private static void closeAndJoin(Stile locks, Thread worker) {
      locks.close();
      System.out.println("closed");
      try {
        worker.join();
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    }
  }

  private Process start(Map<String, String> variables, String... keys) throws IOException {
    return start(Program.class, variables, keys);
  }

  private Process start(Class<?> program, Map<String, String> variables, String... keys)
      throws IOException {
    var builder =
        new ProcessBuilder(
            System.getProperty("java.home") + "/bin/java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-XX:-UsePerfData",
            "-cp",
            System.getProperty("java.class.path"),
            program.getName());
    builder.command().addAll(List.of(keys));
    builder.environment().keySet().retainAll(List.of("PATH"));
    builder.environment().putAll(variables);
    Process holder = builder.redirectErrorStream(true).start();
    holders.add(holder);
    await().atMost(PATIENCE).until(() -> holder.inputReader().ready() || !holder.isAlive());
    assertThat(holder.inputReader().readLine()).isIn("ready", null);
    return holder;
  }

  @AfterEach
  void stopHolders() {
    holders.forEach(Process::destroyForcibly);
  }

  private static void signal(Process holder, String name) throws Exception {
    var kill = new ProcessBuilder("sh", "-c", "kill -" + name + " " + holder.pid());
    assertThat(kill.start().waitFor()).isZero();
  }

  private static void assertStayHeld(TestServer node, String... keys) throws InterruptedException {
    Thread.sleep(200);
    assertThat(keys).allMatch(node::isHeld);
  }

  private static void awaitFree(TestServer node, String... keys) {
    await().atMost(PATIENCE).untilAsserted(() -> assertThat(keys).noneMatch(node::isHeld));
  }

  @Test
  void killFreesTheKeysAndNothingBeforeItDoes() throws Exception {
    try (var node = new TestServer()) {
      Process holder = start(Map.of("STILE_ADDRS", node.addresses()), TIED);
      signal(holder, "STOP");
      assertStayHeld(node, TIED);
      signal(holder, "KILL");
      awaitFree(node, TIED);
    }
  }

  @Test
  void sigtermFreesTheKeyOverTls(@TempDir Path directory) throws Exception {
    var tls = TestCertificate.create(directory);
    Path secret = Files.writeString(directory.resolve("secret"), "sesame");
    try (var node = tls.startNode("--secret-file=" + secret)) {
      var variables =
          Map.of("STILE_URL", "stiles://sesame@" + node.addresses() + "?ca=" + tls.inUrl());
      Process holder = start(variables, "plain", "closed");
      assertStayHeld(node, "plain", "closed");
      signal(holder, "TERM");
      awaitFree(node, "plain", "closed");
    }
  }

  @Test
  void closeInAShutdownHookLeavesTheProofToTheExit() throws Exception {
    try (var node = new TestServer()) {
      Process holder = start(ClosingInAHook.class, Map.of("STILE_ADDRS", node.addresses()));
      signal(holder, "TERM");
      assertThat(holder.inputReader().readLine()).isEqualTo("closed");
      assertStayHeld(node, "plain");
      holder.getOutputStream().close();
      awaitFree(node, "plain");
      assertStayHeld(node, "recorded", "late");
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"F", "U"})
  void closeInAShutdownHookResetsWhileARequestIsOwed(String op) throws Exception {
    try (var node = new IgnoringNode(op)) {
      Process holder = start(Owing.class, Map.of("STILE_ADDRS", node.address()), op);
      assertThat(node.ignored).succeedsWithin(PATIENCE);
      signal(holder, "TERM");
      assertThat(node.lifelineWasReset).succeedsWithin(PATIENCE).isEqualTo(true);
    }
  }

  @ParameterizedTest
  @CsvSource({"hook, false", "hook, true", "main, false", "main, true"})
  void blockThatEndsAfterTheCloseReleases(String closer, String freeAfterExit) throws Exception {
    try (var node = new TestServer()) {
      var variables = Map.of("STILE_ADDRS", node.addresses());
      Process holder = start(ShuttingDown.class, variables, closer, freeAfterExit);
      if (closer.equals("hook")) {
        signal(holder, "TERM");
      }
      assertThat(holder.inputReader().readLine()).isEqualTo("closed");
      assertStayHeld(node, "job");
      holder.getOutputStream().close();
      assertThat(holder.inputReader().readLine()).endsWith("was lost: the client was closed");
      assertThat(holder.onExit()).succeedsWithin(PATIENCE);
      awaitFree(node, "job");
    }
  }

  @Test
  void exitAfterTheCloseFreesTheKeyOfUnfinishedWork() throws Exception {
    try (var node = new TestServer()) {
      var variables = Map.of("STILE_ADDRS", node.addresses());
      Process holder = start(ShuttingDown.class, variables, "main", "true");
      assertThat(holder.inputReader().readLine()).isEqualTo("closed");
      signal(holder, "TERM");
      awaitFree(node, "job");
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"detach", "close"})
  void exitProvesNothingUntilAResumedLockIsUntied(String call) throws Exception {
    try (var node = new IgnoringNode("U")) {
      Process holder = start(Resuming.class, Map.of("STILE_ADDRS", node.address()), call);
      assertThat(node.ignored).succeedsWithin(PATIENCE).isEqualTo("U job 77");
      assertThat(holder.onExit()).succeedsWithin(PATIENCE);
      assertThat(node.lifelineWasReset).succeedsWithin(PATIENCE).isEqualTo(true);
    }
  }

  @Test
  void keysThatAreKeptOnPurposeOutliveTheProcess() throws Exception {
    try (var node = new TestServer()) {
      assertThat(start(Map.of("STILE_ADDRS", node.addresses()), UNTIED).waitFor()).isZero();
      assertStayHeld(node, UNTIED);
    }
  }

  @Test
  void closeByAProxyFreesNothing() throws Exception {
    try (var node = new TestServer();
        var proxy = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"))) {
      int port = Integer.parseInt(node.addresses().split(":")[1]);
      new Thread(() -> forward(proxy, port)).start();
      start(Map.of("STILE_ADDRS", "127.0.0.1:" + proxy.getLocalPort()), "plain")
          .destroyForcibly()
          .waitFor();
      assertStayHeld(node, "plain");
    }
  }

  private static void forward(ServerSocket proxy, int port) {
    try {
      while (true) {
        Socket near = proxy.accept();
        var far = new Socket(proxy.getInetAddress(), port);
        new Thread(() -> copy(near, far)).start();
        new Thread(() -> copy(far, near)).start();
      }
    } catch (IOException ignored) {
      // The test has closed the proxy.
    }
  }

  private static void copy(Socket from, Socket to) {
    try (to) {
      from.getInputStream().transferTo(to.getOutputStream());
    } catch (IOException ignored) {
      // A reset on one side becomes an orderly close on the other.
    }
  }
}
