package io.github.stilelock.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;

/** Spring closes the client after SIGTERM, while a locked method runs: SPEC.md 13.31. */
@EnabledOnOs(value = OS.LINUX, disabledReason = "only servers on Linux offer the profile exit")
class ShutdownTest {
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  static class Job {
    @WithLock(key = "#p0", lease = "1h")
    public void run(String key, Runnable work) {
      work.run();
    }
  }

  /** Has a context with freeAfterExit and one without. Its work ignores the interrupt. */
  static final class Program {
    private static final Logger LOG = Logger.getLogger(Stile.class.getPackageName());
    private static final Semaphore LIFELINES = new Semaphore(0);
    private static final Semaphore WORKING = new Semaphore(0);
    private static final List<Stile> CLIENTS = new ArrayList<>();

    public static void main(String[] addresses) throws InterruptedException {
      LOG.setLevel(Level.FINE);
      LOG.setFilter(entry -> {
        if (entry.getMessage().endsWith("lifeline accepted")) {
          LIFELINES.release();
        }
        return false;
      });
      Job plain = start(addresses[0], "stile.name=plain");
      Job tied = start(addresses[0], "stile.free-after-exit=0s");
      LIFELINES.acquire();
      var end = new CompletableFuture<Void>();
      List<CompletableFuture<Void>> calls =
          List.of(call(plain, "plain", end), call(tied, "tied", end));
      call(tied, "endless", new CompletableFuture<>());
      WORKING.acquire(3);
      Runtime.getRuntime().addShutdownHook(new Thread(() -> endWork(end, calls)));
      System.out.println("ready");
      Thread.sleep(PATIENCE.toMillis());
    }

    private static Job start(String addresses, String property) {
      var context = new AnnotationConfigApplicationContext();
      TestPropertyValues.of("stile.addresses=" + addresses, property)
          .and("stile.retry-for=60s", "stile.connect-timeout=60s")
          .applyTo(context);
      context.register(StileAutoConfiguration.class, WithLockAutoConfiguration.class, Job.class);
      context.refresh();
      context.registerShutdownHook();
      CLIENTS.add(context.getBean(Stile.class));
      return context.getBean(Job.class);
    }

    private static CompletableFuture<Void> call(Job job, String key, CompletableFuture<Void> end) {
      Runnable work =
          () -> {
            WORKING.release();
            end.join();
          };
      return CompletableFuture.runAsync(() -> job.run(key, work), task -> new Thread(task).start());
    }

    private static void endWork(CompletableFuture<Void> end, List<CompletableFuture<Void>> calls) {
      while (!CLIENTS.stream().allMatch(Stile::isClosed)) {
        LockSupport.parkNanos(10_000_000);
      }
      System.out.println("closed");
      new Scanner(System.in, UTF_8).hasNext();
      end.complete(null);
      for (CompletableFuture<Void> call : calls) {
        Throwable failure = call.handle((none, error) -> error).join();
        System.out.println(failure.getCause().getClass().getName());
      }
    }
  }

  @Test
  void keysPassOnWhenTheirWorkOrTheProcessHasEnded(@TempDir Path directory) throws Exception {
    try (var node = new TestServer()) {
      Path output = directory.resolve("output");
      var builder =
          new ProcessBuilder(
              System.getProperty("java.home") + "/bin/java",
              "-XX:TieredStopAtLevel=1",
              "-XX:+UseSerialGC",
              "-cp",
              System.getProperty("java.class.path"),
              Program.class.getName(),
              node.addresses());
      builder.environment().clear();
      Process program = builder.redirectErrorStream(true).redirectOutput(output.toFile()).start();
      try {
        awaitLine(output, "ready");
        program.toHandle().destroy(); // Process.destroy would also close the input.
        awaitLine(output, "closed");
        List<String> keys = List.of("plain", "tied", "endless");
        await()
            .during(Duration.ofMillis(200))
            .untilAsserted(() -> assertThat(keys).allMatch(node::isHeld));
        program.getOutputStream().close();
        await().atMost(PATIENCE).untilAsserted(() -> assertThat(keys).noneMatch(node::isHeld));
        String loss = LeaseLostException.class.getName();
        assertThat(Files.readAllLines(output)).containsSubsequence(loss, loss);
      } finally {
        program.destroyForcibly();
      }
    }
  }

  private static void awaitLine(Path output, String line) {
    await()
        .atMost(PATIENCE)
        .untilAsserted(() -> assertThat(Files.readAllLines(output)).contains(line));
  }
}
