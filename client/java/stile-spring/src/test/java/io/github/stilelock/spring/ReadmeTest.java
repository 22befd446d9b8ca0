package io.github.stilelock.spring;

import static io.github.stilelock.testing.Manual.recipe;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockOptions;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.Stile;
import io.github.stilelock.testing.Manual;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.config.ScheduledTaskHolder;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Compiles and runs the beans that README.md shows. It is public, because they call its classes.
 */
public final class ReadmeTest {
  private static final Duration LEASE = Duration.ofSeconds(2);
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final String SOURCE =
      """
      %s
      import io.github.stilelock.*;
      import io.github.stilelock.spring.SkipIfBusy;
      import io.github.stilelock.spring.ReadmeTest.*;
      import jakarta.annotation.PreDestroy;
      import org.springframework.beans.factory.annotation.Autowired;
      import org.springframework.boot.context.event.ApplicationReadyEvent;
      import org.springframework.context.event.EventListener;
      import org.springframework.scheduling.annotation.Scheduled;
      import org.springframework.stereotype.Component;

      class Shipping {
        Orders orders = new Orders();
        %s
      }

      class Cleaning {
        Sessions sessions = new Sessions();
        %s
      }

      %s
      %s
      """;
  private static final String DATABASE_URL = "jdbc:h2:mem:readme;DB_CLOSE_DELAY=-1";
  private static final DataSource DATABASE = new DriverManagerDataSource(DATABASE_URL);
  private static final JdbcTemplate SQL = new JdbcTemplate(DATABASE);
  private static final AtomicInteger RUNS = new AtomicInteger();

  private static ClassLoader beans;

  /** What happens in the middle of each bean's work. */
  private static volatile Callable<?> midway;

  @AutoClose
  private final TestServer node = new TestServer("--default-lease=" + LEASE.toSeconds() + "s");

  @AutoClose
  private final Stile rival = Stile.builder(node.addresses()).retryFor(PATIENCE).connect();

  /** The beans whose work ends by itself. */
  enum Job {
    SHIPPING("Shipping", "orders/7"),
    CLEANING("Cleaning", "cleanup"),
    INVOICING("Invoicing", "invoices");

    final String bean;
    final String key;

    Job(String bean, String key) {
      this.bean = bean;
      this.key = key;
    }
  }

  /** The work of the bean Shipping. */
  public static final class Orders {
    public Orders() {}

    public void markShipped(long id, long token) {
      SQL.update("UPDATE orders SET shipments = shipments + 1");
      work();
    }
  }

  /** The work of the bean Cleaning. */
  public static final class Sessions {
    public Sessions() {}

    public void deleteExpired() {
      work();
    }
  }

  /** The work of the bean Invoicing. */
  public static final class Invoices {
    public static void sendUnsent(long token) {
      work();
    }
  }

  /** The work of the bean Election. */
  public static final class Scheduler {
    public static void run(long term) throws Exception {
      RUNS.incrementAndGet();
      midway.call();
    }
  }

  private static void work() {
    RUNS.incrementAndGet();
    try {
      midway.call();
    } catch (Exception e) {
      throw new IllegalStateException("the work has failed", e);
    }
  }

  @EnableAutoConfiguration
  @EnableScheduling
  @EnableTransactionManagement
  static class Application {
    @Bean
    PlatformTransactionManager transactions() {
      return new DataSourceTransactionManager(DATABASE);
    }

    /** This scheduler gets no thread, so a scheduled method runs only when a test calls it. */
    @Bean(destroyMethod = "shutdownNow")
    ScheduledExecutorService taskScheduler() {
      return new ScheduledThreadPoolExecutor(1, task -> null);
    }
  }

  @BeforeAll
  static void compile(@TempDir Path directory) throws Exception {
    String[] importsAndMethod =
        recipe("client/java/README.md", "public void ship").split("\n\n", 2);
    String source =
        SOURCE.formatted(
            importsAndMethod[0],
            importsAndMethod[1],
            recipe("client/java/README.md", "public void cleanUp"),
            recipe("client/java/README.md", "class Invoicing"),
            recipe("client/java/README.md", "class Election"));
    beans = Manual.compile(directory, "Shipping", source).getClassLoader();
  }

  @BeforeEach
  void reset() {
    RUNS.set(0);
    midway = () -> null;
    SQL.execute("DROP TABLE IF EXISTS orders; CREATE TABLE orders AS SELECT 0 AS shipments");
  }

  private ConfigurableApplicationContext start(String bean) throws ClassNotFoundException {
    return start(bean, "60s");
  }

  private ConfigurableApplicationContext start(String bean, String retryFor)
      throws ClassNotFoundException {
    return new SpringApplication(
            new DefaultResourceLoader(beans), Application.class, beans.loadClass(bean))
        .run("--stile.addresses=" + node.addresses(), "--stile.retry-for=" + retryFor);
  }

  private static void run(Job job, ConfigurableApplicationContext application) {
    if (job == Job.SHIPPING) {
      Object shipping = application.getBean("shipping");
      ReflectionTestUtils.invokeMethod(shipping, "ship", 7L);
    } else {
      runSchedule(application);
    }
  }

  private static void runSchedule(ConfigurableApplicationContext application) {
    for (var scheduled : application.getBean(ScheduledTaskHolder.class).getScheduledTasks()) {
      scheduled.getTask().getRunnable().run();
    }
  }

  private static int shipments() {
    return SQL.queryForObject("SELECT shipments FROM orders", int.class);
  }

  private static Object fail() {
    throw new ArithmeticException();
  }

  private static Object awaitInterrupt() throws InterruptedException {
    Thread.sleep(Long.MAX_VALUE);
    return null;
  }

  private static void awaitRuns(int count) {
    await().atMost(PATIENCE).until(() -> RUNS.get() >= count);
  }

  private static long quarterOfAnHour() {
    return System.currentTimeMillis() / Duration.ofMinutes(15).toMillis();
  }

  @ParameterizedTest
  @EnumSource
  void failedWorkIsReportedAndRunsAgain(Job job) throws Exception {
    try (var application = start(job.bean)) {
      midway = ReadmeTest::fail;
      assertThatThrownBy(() -> run(job, application))
          .hasRootCauseInstanceOf(ArithmeticException.class);
      assertThat(node.isHeld(job.key)).isFalse();
      assertThat(shipments()).isZero();
      midway = () -> null;
      run(job, application);
      assertThat(RUNS).hasValue(2);
    }
  }

  @Test
  void failedCommitIsReportedAndRunsAgain() throws Exception {
    var administrator = new JdbcTemplate(new DriverManagerDataSource(DATABASE_URL));
    try (var application = start("Shipping")) {
      midway =
          () -> {
            Integer session = SQL.queryForObject("SELECT SESSION_ID()", int.class);
            return administrator.queryForObject("SELECT ABORT_SESSION(?)", boolean.class, session);
          };
      assertThatThrownBy(() -> run(Job.SHIPPING, application))
          .isInstanceOf(TransactionException.class);
      assertThat(node.isHeld("orders/7")).isFalse();
      midway = () -> null;
      run(Job.SHIPPING, application);
      assertThat(shipments()).isOne();
    }
  }

  @ParameterizedTest
  @EnumSource
  void busyKeyKeepsTheWorkFromRunning(Job job) throws Exception {
    // runOnce waits for a renewal, which this lease has within the 5 s of the default wait.
    var options = LockOptions.defaults().withLease(Duration.ofSeconds(12));
    try (var application = start(job.bean);
        var lock = rival.acquire(job.key, options)) {
      if (job == Job.SHIPPING) {
        assertThatThrownBy(() -> run(job, application)).isInstanceOf(NotGrantedException.class);
      } else {
        run(job, application);
      }
      assertThat(lock.isHeld()).isTrue();
      assertThat(RUNS).hasValue(0);
    }
  }

  @ParameterizedTest
  @EnumSource
  void lostLockIsReportedAndNothingIsCommitted(Job job) throws Exception {
    try (var application = start(job.bean)) {
      midway =
          () -> {
            long token = rival.holder(job.key).orElseThrow().token();
            // Unlike breakLock, this tells the holder before its next renewal.
            application.getBean(Stile.class).release(job.key, token);
            return null;
          };
      assertThatThrownBy(() -> run(job, application)).isInstanceOf(LeaseLostException.class);
      assertThat(shipments()).isZero();
    }
  }

  @Test
  void lossAfterTheLastCheckIsReportedAlthoughTheTransactionHasCommitted() throws Exception {
    var loss =
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            node.breakLock("orders/7");
          }
        };
    try (var application = start("Shipping")) {
      midway =
          () -> {
            TransactionSynchronizationManager.registerSynchronization(loss);
            return null;
          };
      assertThatThrownBy(() -> run(Job.SHIPPING, application))
          .isInstanceOf(LeaseLostException.class);
      assertThat(shipments()).isOne();
    }
  }

  @ParameterizedTest
  @EnumSource
  void outageIsReportedAndTheWorkDoesNotRun(Job job) throws Exception {
    node.kill(0);
    try (var application = start(job.bean, "100ms")) {
      assertThatThrownBy(() -> run(job, application)).isInstanceOf(NoConnectionException.class);
      assertThat(RUNS).hasValue(0);
    }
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
    assertThat(RUNS.get()).isBetween(1, periods);
  }

  @Test
  void candidateWaitsOutABusyKeyAndReportsAnOutage() throws Exception {
    midway = ReadmeTest::awaitInterrupt;
    rival.acquire("scheduler", LockOptions.defaults().withLease(PATIENCE)).detach();
    try (var application = start("Election", "100ms");
        var warnings = new Warnings("cannot lead")) {
      await()
          .atMost(PATIENCE)
          .until(() -> rival.holder("scheduler").orElseThrow().waiting().orElseThrow() == 1);
      node.kill(0);
      await().atMost(PATIENCE).until(() -> !warnings.lines.isEmpty());
      assertThat(RUNS).hasValue(0);
      node.start(0);
      awaitRuns(1);
      assertThat(application.isRunning()).isTrue();
    }
  }

  @Test
  void leaderReportsALossAndAFailureAndLeadsAgain() throws Exception {
    midway = () -> RUNS.get() == 2 ? fail() : awaitInterrupt();
    try (var application = start("Election");
        var warnings = new Warnings("leadership ended");
        var mistakes = new Warnings("lead \"scheduler\"")) {
      awaitRuns(1);
      node.breakLock("scheduler");
      awaitRuns(3);
      assertThat(mistakes.lines).isEmpty();
      await().atMost(PATIENCE).until(() -> warnings.lines.size() >= 2);
      assertThat(application.isRunning()).isTrue();
    }
    assertThat(node.isHeld("scheduler")).isFalse();
  }

  @Test
  void leaderKeepsItsLockUntilItsWorkHasStopped() throws Exception {
    var interrupted = new Semaphore(0);
    var end = new CompletableFuture<Void>();
    midway =
        () -> {
          try {
            return awaitInterrupt();
          } finally {
            interrupted.release();
            end.join();
          }
        };
    try (var application = start("Election")) {
      awaitRuns(1);
      var stopped = CompletableFuture.runAsync(application::close);
      try {
        interrupted.acquire();
        assertThat(rival.tryAcquire("scheduler", LEASE.plusMillis(500))).isEmpty();
      } finally {
        end.complete(null);
      }
      assertThat(stopped).succeedsWithin(Duration.ofSeconds(15));
      assertThat(node.isHeld("scheduler")).isFalse();
    }
  }
}
