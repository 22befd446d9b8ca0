package io.github.stilelock.testing;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.BufferedReader;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * Real nodes on free ports of 127.0.0.1, in one process that ends with {@link #close} or with this
 * JVM. They ignore all {@code STILE_*} variables. {@link StileTest} manages one for JUnit.
 *
 * <pre>{@code
 * try (var server = new TestServer(3);
 *     var locks = Stile.connect(server.addresses());
 *     var lock = locks.acquire("door")) {
 *   server.failover();
 * }
 * }</pre>
 *
 * <p>The program is the one that the variable {@code STILED} names, else the one in the artifact
 * {@code stile-server}, else {@code stiled} in the {@code PATH}. The packaged one is unpacked once,
 * into {@code stile-testing} under {@code $XDG_CACHE_HOME} or {@code ~/.cache}.
 *
 * <p>Nodes are numbered from 0. Methods are thread-safe, and throw {@link IllegalStateException}
 * with the server's reason if it refuses.
 */
public final class TestServer implements AutoCloseable {
  /** Twice the time within which the server promises to answer. */
  private static final int PATIENCE_SECONDS = 60;

  private final ReentrantLock turn = new ReentrantLock();
  private final String program;
  private final Process process;
  private final BufferedReader answers;
  private final String addresses;
  private volatile boolean closed;

  /** Starts one node with flags of {@code stiled}, and waits until it serves. */
  public TestServer(String... flags) {
    this(1, flags);
  }

  /**
   * Starts a cluster with flags of {@code stiled}, and waits until it serves. It replicates with
   * {@code sync} unless the flags say otherwise.
   */
  public TestServer(int nodes, String... flags) {
    this(Stiled.find(), nodes, List.of(flags));
  }

  TestServer(String program, int nodes, List<String> flags) {
    this.program = program;
    var command = new ArrayList<>(List.of(program, "test-server", "--nodes", "" + nodes));
    command.addAll(flags);
    try {
      process = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    } catch (IOException e) {
      throw new IllegalStateException(e.getMessage() + ". " + Stiled.howToGet(), e);
    }
    answers = process.inputReader(UTF_8);
    try {
      String line = readLine();
      if (line == null && awaitExit() == 2) {
        throw new IllegalStateException(
            program + " is too old: it has no command test-server. " + Stiled.howToGet());
      }
      addresses = result("start", line);
    } catch (RuntimeException e) {
      close();
      throw e;
    }
  }

  /** Returns the addresses of all nodes, as {@code Stile.connect} takes them. */
  public String addresses() {
    return addresses;
  }

  /**
   * Ends the locks on a key without telling their holders, who learn it at their next renewal or
   * their release. The key must be held.
   */
  public void breakLock(String key) {
    ask("break " + checked(key));
  }

  /** Returns whether any client holds a key. */
  public boolean isHeld(String key) {
    return ask("held " + checked(key)).equals("true");
  }

  /**
   * Kills all nodes, starts them at the same addresses, and waits until they serve. Locks are lost,
   * unless the nodes run with {@code --replication quorum}.
   */
  public void restart() {
    ask("restart");
  }

  /** Kills the active node, waits until another serves, and returns the number of that one. */
  public int failover() {
    return Integer.parseInt(ask("failover"));
  }

  /** Returns the number of the active node. */
  public int active() {
    return Integer.parseInt(ask("active"));
  }

  /** Ends a node as {@code kill -9} does. */
  public void kill(int node) {
    ask("kill " + node);
  }

  /** Ends a node as SIGTERM does: an active node hands over first. */
  public void stop(int node) {
    ask("stop " + node);
  }

  /** Starts a node again, and waits until it has caught up. */
  public void start(int node) {
    ask("start " + node);
  }

  /** Ends all nodes, and removes their files. Further calls have no effect. */
  @Override
  public void close() {
    closed = true;
    try {
      process.getOutputStream().close();
    } catch (IOException e) {
      process.destroy();
    }
    awaitExit();
  }

  @Override
  public String toString() {
    return "TestServer[" + addresses + "]";
  }

  /** Refuses what would not arrive as one field. The server checks the rest. */
  private static String checked(String key) {
    if (key.isEmpty()
        || key.chars().anyMatch(c -> c <= ' ' || c == 0x7f)
        || !UTF_8.newEncoder().canEncode(key)) {
      throw new IllegalArgumentException(
          "invalid key \""
              + key.replaceAll("\\p{Cntrl}", "\uFFFD")
              + "\": a key has 1 to 255 bytes of UTF-8, without spaces or control characters;"
              + " Stile.keyOf makes a key of any text");
    }
    return key;
  }

  private String ask(String command) {
    turn.lock();
    try {
      if (closed) {
        throw new IllegalStateException(command + ": the test server is closed");
      }
      process.getOutputStream().write((command + "\n").getBytes(UTF_8));
      process.getOutputStream().flush();
      return result(command, readLine());
    } catch (IOException e) {
      throw ended(command);
    } finally {
      turn.unlock();
    }
  }

  private String result(String command, @Nullable String line) {
    if (line == null) {
      throw ended(command);
    }
    if (line.equals("ok") || line.startsWith("ok ")) {
      return line.substring(2).strip();
    }
    throw new IllegalStateException(
        line.startsWith("error ")
            ? line.substring("error ".length())
            : command + ": " + program + " is not a test server: it answered " + line);
  }

  private IllegalStateException ended(String command) {
    return new IllegalStateException(
        "%s: %s ended with status %d: see its standard error"
            .formatted(command, program, awaitExit()));
  }

  /** Ignores interrupts, or the answer would be taken for that of the next command. */
  private @Nullable String readLine() {
    // The wait of a CompletableFuture would run other tasks of a pool, which may send commands too.
    var line = new FutureTask<@Nullable String>(answers::readLine);
    runAsDaemon(line);
    long deadline = System.nanoTime() + SECONDS.toNanos(PATIENCE_SECONDS);
    boolean interrupted = false;
    try {
      while (true) {
        try {
          return line.get(deadline - System.nanoTime(), NANOSECONDS);
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } catch (TimeoutException e) {
      throw killed("did not answer within " + PATIENCE_SECONDS + " seconds", e);
    } catch (ExecutionException e) {
      throw killed("closed its output", e.getCause());
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private IllegalStateException killed(String reason, Throwable cause) {
    process.destroyForcibly();
    return new IllegalStateException(program + " " + reason + ", and was killed", cause);
  }

  private static void runAsDaemon(Runnable task) {
    var thread = new Thread(task, "stile-test-server");
    thread.setDaemon(true);
    thread.start();
  }

  /** Unlike {@link Process#onExit}, this does not need a free thread in the common pool. */
  private int awaitExit() {
    boolean interrupted = false;
    try {
      while (true) {
        try {
          if (process.waitFor(PATIENCE_SECONDS, SECONDS)) {
            return process.exitValue();
          }
          process.destroyForcibly();
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
