package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestServer;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.config.ScheduledTaskHolder;

/**
 * Compiles and runs the beans that README.md shows. It is public, because they call its classes.
 */
public final class ReadmeTest {
  private static final Duration LEASE = Duration.ofSeconds(2);
  private static final String IMPORTS =
      """
      import io.github.stilelock.*;
      import io.github.stilelock.spring.ReadmeTest.*;
      import jakarta.annotation.PreDestroy;
      import org.springframework.beans.factory.annotation.Autowired;
      import org.springframework.boot.context.event.ApplicationReadyEvent;
      import org.springframework.context.event.EventListener;
      import org.springframework.scheduling.annotation.Scheduled;
      import org.springframework.stereotype.Component;
      """;

  @AutoClose private static URLClassLoader beans;

  @AutoClose
  private final TestServer node = new TestServer("--default-lease=" + LEASE.toSeconds() + "s");

  /** The work of the bean Invoicing. */
  public static final class Invoices {
    static final AtomicInteger SENT = new AtomicInteger();

    public static void send(long token) {
      SENT.incrementAndGet();
    }
  }

  /** The work of the bean Election. After the interrupt, it goes on until the test ends it. */
  public static final class Scheduler {
    static final Semaphore STEPS = new Semaphore(0);
    static final CompletableFuture<Void> END = new CompletableFuture<>();

    public static void run(long term) throws InterruptedException {
      try {
        STEPS.release();
        Thread.sleep(Long.MAX_VALUE);
      } finally {
        STEPS.release();
        END.join();
      }
    }
  }

  @EnableScheduling
  @ImportAutoConfiguration(StileAutoConfiguration.class)
  static class Application {}

  @BeforeAll
  static void compile(@TempDir Path directory) throws IOException {
    String source =
        Stream.of(Files.readString(Path.of("../README.md")).split("```(java)?"))
            .filter(block -> block.startsWith("\n@Component"))
            .reduce(IMPORTS, String::concat);
    Path file = Files.writeString(directory.resolve("Beans.java"), source);
    int status =
        ToolProvider.getSystemJavaCompiler().run(null, null, null, "-proc:none", file.toString());
    assertThat(status).isZero();
    beans = new URLClassLoader(new URL[] {directory.toUri().toURL()});
  }

  private ConfigurableApplicationContext start(String bean) throws ClassNotFoundException {
    return new SpringApplication(
            new DefaultResourceLoader(beans), Application.class, beans.loadClass(bean))
        .run("--stile.addresses=" + node.addresses(), "--stile.retry-for=60s");
  }

  private static void runSchedule(ConfigurableApplicationContext application) {
    for (var scheduled : application.getBean(ScheduledTaskHolder.class).getScheduledTasks()) {
      scheduled.getTask().getRunnable().run();
    }
  }

  private static long quarterOfAnHour() {
    return System.currentTimeMillis() / Duration.ofMinutes(15).toMillis();
  }

  @Test
  void cronJobRunsOnceAlthoughTheSecondMachineIsLate() throws Exception {
    long firstPeriod = quarterOfAnHour();
    try (var early = start("Invoicing");
        var late = start("Invoicing")) {
      runSchedule(early);
      runSchedule(late);
    }
    int periods = 1 + (int) (quarterOfAnHour() - firstPeriod);
    assertThat(Invoices.SENT.get()).isBetween(1, periods);
  }

  @Test
  void leaderKeepsItsLockUntilItsWorkHasStopped() throws Exception {
    try (var application = start("Election");
        Stile rival = application.getBean(Stile.class).newClient()) {
      Scheduler.STEPS.acquire();
      var stopped = CompletableFuture.runAsync(application::close);
      try {
        Scheduler.STEPS.acquire();
        assertThat(rival.tryAcquire("scheduler", LEASE.plusMillis(500))).isEmpty();
      } finally {
        Scheduler.END.complete(null);
      }
      assertThat(stopped).succeedsWithin(Duration.ofSeconds(15));
      assertThat(node.isHeld("scheduler")).isFalse();
    }
  }
}
