package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.testing.BusyPool;
import io.github.stilelock.testing.StileTest;
import io.github.stilelock.testing.TestServer;
import jakarta.persistence.EntityManager;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinTask;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SubmissionPublisher;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.Ordered;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.context.request.async.DeferredResult;
import org.springframework.web.context.request.async.WebAsyncTask;
import reactor.core.publisher.Mono;

@StileTest
@SpringBootTest(properties = {"shop.lease=5m", "shop.patience=300ms", "stile.retry-for=60s"})
class WithLockTest {
  private static final DataSource DATABASE =
      new DriverManagerDataSource("jdbc:h2:mem:shop;DB_CLOSE_DELAY=-1");
  private static final JdbcTemplate SQL = new JdbcTemplate(DATABASE);

  @Configuration
  @EnableAutoConfiguration
  @EnableAsync
  @EnableTransactionManagement(order = Ordered.HIGHEST_PRECEDENCE)
  @Import(Shop.class)
  static class Application {
    @Bean
    PlatformTransactionManager transactions() {
      return new DataSourceTransactionManager(DATABASE);
    }
  }

  static class Shop {
    @WithLock(key = "'orders/' + #id", lease = "${shop.lease}")
    @Transactional(rollbackFor = Exception.class)
    public <T> T inTransaction(Object id, Callable<T> work) throws Exception {
      return work.call();
    }

    @WithLock(key = "#p0")
    public StileLock withKey(Object key) {
      return CurrentLock.get();
    }

    @WithLock(key = "'door'", waitFor = "50ms")
    public void impatient() {}

    @WithLock(key = "'account'")
    @Transactional
    public void deposit() {}

    @WithLock(key = "'audit'")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    public void audit() {}

    @WithLock(key = "'hang'")
    @MaxHold("20ms")
    public void hang() throws InterruptedException {
      Thread.sleep(Long.MAX_VALUE);
    }

    @WithLock(key = "'till'")
    @Transactional
    public void withDefaultRules(Callable<?> work) throws Exception {
      work.call();
    }

    @WithLock(key = "#p0")
    public Object withoutTransaction(String key, Callable<?> work) throws Exception {
      return work.call();
    }

    @WithLock(key = "'sweep'", waitFor = "${shop.patience}")
    @SkipIfBusy
    public Optional<Integer> sweep(Supplier<Integer> work) {
      return Optional.of(work.get());
    }

    @WithLock(key = "'sweep'")
    @SkipIfBusy
    public void sweepAtOnce() {
      sell();
    }

    @WithLock(key = "'orders/' + #id")
    @SkipIfBusy
    public void sellIfFree(int id) {
      sell();
    }

    @Async
    @WithLock(key = "'report'")
    public CompletableFuture<Boolean> report() {
      return CompletableFuture.completedFuture(CurrentLock.get().isHeld());
    }
  }

  @Autowired Shop shop;
  @Autowired Stile client;
  @Autowired TestServer server;
  @AutoClose Warnings warnings;

  @BeforeEach
  void prepare() {
    warnings = new Warnings(); // Not earlier: Boot's start resets the logging.
    SQL.execute("DROP TABLE IF EXISTS stock; CREATE TABLE stock AS SELECT 0 AS sold");
  }

  private static int sold() {
    return SQL.queryForObject("SELECT sold FROM stock", int.class);
  }

  private static int sell() {
    return SQL.update("UPDATE stock SET sold = ?", sold() + 1);
  }

  /** Notes what the server and another connection see when the transaction has ended. */
  private void sellAndWatchTheEnd(List<String> seen) {
    sell();
    TransactionSynchronizationManager.registerSynchronization(
        new TransactionSynchronization() {
          @Override
          public void afterCompletion(int status) {
            seen.add(status == STATUS_COMMITTED ? "committed" : "rolled back");
            seen.add("sold " + CompletableFuture.supplyAsync(WithLockTest::sold).join());
            seen.add("held " + server.isHeld("orders/7"));
          }
        });
  }

  @Test
  void releaseFollowsTheCommit() throws Exception {
    var seen = new ArrayList<String>();
    shop.inTransaction(7, Executors.callable(() -> sellAndWatchTheEnd(seen)));
    assertThat(seen).containsExactly("committed", "sold 1", "held true");
    client.acquire("orders/7", Duration.ofMinutes(1)).release();
    assertThat(warnings.lines).isEmpty();
  }

  @Test
  void releaseFollowsTheRollback() throws Exception {
    var seen = new ArrayList<String>();
    var failure = new IOException("out of stock");
    Callable<Void> work =
        () -> {
          sellAndWatchTheEnd(seen);
          throw failure;
        };
    assertThatThrownBy(() -> shop.inTransaction(7, work)).isSameAs(failure);
    assertThat(seen).containsExactly("rolled back", "sold 0", "held true");
    client.acquire("orders/7", Duration.ofMinutes(1)).release();
  }

  @Test
  void noUpdateIsLost() throws Exception {
    Callable<Integer> sale = () -> shop.inTransaction(7, WithLockTest::sell);
    var threads = Executors.newFixedThreadPool(8);
    threads.invokeAll(Collections.nCopies(80, sale));
    threads.shutdown();
    assertThat(sold()).isEqualTo(80);
  }

  @Test
  void methodSeesItsLockAndMayReenter() throws Exception {
    shop.inTransaction(
        "a b\n",
        () -> {
          StileLock lock = CurrentLock.get();
          assertThat(lock.key()).isEqualTo("orders/a%20b%0A");
          assertThat(lock.token()).isEqualTo(client.holder(lock.key()).orElseThrow().token());
          assertThat(lock.lease()).isGreaterThan(Duration.ofMinutes(4));
          assertThat(shop.withKey("orders/a b\n")).isSameAs(lock);
          assertThat(warnings.lines).isEmpty();
          assertThat(shop.inTransaction(8, CurrentLock::get).key()).isEqualTo("orders/8");
          assertThat(CurrentLock.get()).isSameAs(lock);
          return assertThat(lock.isHeld()).isTrue();
        });
    assertThatThrownBy(CurrentLock::get).hasMessageContaining("not on `this`");
  }

  @Test
  void waitEndsAtItsLimitOrAnInterrupt() throws Exception {
    StileLock blocker = client.acquire("door");
    assertThatThrownBy(shop::impatient).isInstanceOf(NotGrantedException.class);
    blocker.release();
    Thread.currentThread().interrupt();
    assertThatThrownBy(() -> shop.withKey("door")).isInstanceOf(CancellationException.class);
    assertThatThrownBy(() -> shop.inTransaction(7, () -> 0))
        .isInstanceOf(InterruptedException.class);
  }

  @Test
  void lossInterruptsTheMethodAndRollsBack() {
    Callable<Void> work =
        () -> {
          sell();
          server.breakLock("orders/7");
          CurrentLock.get().keepAsync(Duration.ofMinutes(1));
          Thread.sleep(100_000);
          return null;
        };
    assertThatThrownBy(() -> shop.inTransaction(7, work)).isInstanceOf(LeaseLostException.class);
    assertThat(sold()).isZero();
  }

  @Test
  void valuesThatMakeNoKeyAreRefused() {
    assertThatThrownBy(() -> shop.inTransaction(null, WithLockTest::sell))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContainingAll("Shop.inTransaction", "'orders/' + #id", "is null");
    for (Object id : List.of(new Object(), new byte[1], List.of(1))) {
      assertThatThrownBy(() -> shop.inTransaction(id, WithLockTest::sell))
          .hasMessageContaining("may differ between machines");
    }
    assertThatThrownBy(() -> shop.withKey(null)).hasMessageContaining("is null");
    assertThatThrownBy(() -> shop.withKey("")).hasMessageContaining("is empty");
    assertThat(sold()).isZero();
  }

  @Test
  void argumentsStayText() throws Exception {
    assertThat(shop.inTransaction("${shop.lease}#{1+1}", CurrentLock::get).key())
        .isEqualTo("orders/${shop.lease}#{1+1}");
  }

  @Test
  void asyncMethodLocksInItsOwnThread() {
    assertThat(shop.report().join()).isTrue();
  }

  @Test
  void unfinishedFutureKeepsTheLock() throws Exception {
    var work = new CompletableFuture<String>();
    var result = (CompletableFuture<?>) shop.withoutTransaction("late", () -> work);
    assertThat(server.isHeld("late")).isTrue();
    work.complete("done");
    assertThat(result.join()).isEqualTo("done");
    await().until(() -> !server.isHeld("late"));
  }

  @Test
  void cancellingTheFutureCancelsTheWorkAndReleases() throws Exception {
    var work = new CompletableFuture<String>();
    var result = (CompletableFuture<?>) shop.withoutTransaction("cancelled", () -> work);
    result.cancel(true);
    assertThat(work).isCancelled();
    await().until(() -> !server.isHeld("cancelled"));
  }

  @Test
  void futureOfAReentrantCallKeepsTheLock() throws Exception {
    var later = CompletableFuture.delayedExecutor(100, TimeUnit.MILLISECONDS);
    var held = new AtomicReference<CompletableFuture<Boolean>>();
    Callable<?> inner =
        () -> {
          held.set(CompletableFuture.supplyAsync(CurrentLock.get()::isHeld, later));
          return held.get();
        };
    shop.withoutTransaction("nested", () -> shop.withoutTransaction("nested", inner) != null);
    assertThat(held.get().join()).isTrue();
  }

  @Test
  void waitForTheFutureOfAReentrantCallRunsNoOtherTask() throws Exception {
    var later = CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS, Runnable::run);
    Callable<?> stage = () -> CompletableFuture.runAsync(() -> {}, later);
    Callable<?> task =
        () -> {
          ForkJoinTask<?> work = ForkJoinTask.adapt(() -> {});
          later.execute(work::quietlyInvoke);
          return work;
        };
    var ranOnCaller = new CompletableFuture<Boolean>();
    Callable<?> forked =
        () -> {
          Thread caller = Thread.currentThread();
          return ForkJoinTask.adapt(() -> ranOnCaller.complete(Thread.currentThread() == caller))
              .fork();
        };
    for (Callable<?> inner : List.of(stage, task, forked)) {
      Callable<?> outer = () -> shop.withoutTransaction("nested", inner) != null;
      Callable<?> call = () -> shop.withoutTransaction("nested", outer);
      assertThat(BusyPool.runsOtherTask(ForkJoinPool.commonPool(), call)).isFalse();
    }
    assertThat(ranOnCaller).isCompletedWithValue(false);
  }

  @Test
  void tasksOfTheCommonPoolLoseNoUpdate() throws Exception {
    var balance = new AtomicInteger();
    Callable<?> deposit =
        () -> {
          int before = balance.get();
          Thread.sleep(1);
          balance.set(before + 1);
          return null;
        };
    List<FutureTask<?>> deposits = new ArrayList<>();
    for (int i = 0; i < 40; i++) {
      deposits.add(new FutureTask<>(() -> shop.withoutTransaction("account", deposit)));
    }
    // The first deposit starts the others, so they are in the queue of the thread with the lock.
    Callable<?> first =
        () -> {
          int before = balance.get();
          deposits.forEach(CompletableFuture::runAsync);
          client.holder("audit"); // A task that ran during this wait would reenter the account.
          balance.set(before + 1);
          return null;
        };
    var start = new FutureTask<>(() -> shop.withoutTransaction("account", first));
    CompletableFuture.runAsync(start);
    start.get(60, TimeUnit.SECONDS);
    for (FutureTask<?> each : deposits) {
      each.get(60, TimeUnit.SECONDS);
    }
    assertThat(balance).hasValue(41);
  }

  @Test
  void methodThatSwallowsItsInterruptGetsAWarning() {
    var driver = (Driver) ReflectionTestUtils.getField(client, "driver");
    try (var overruns = new Warnings("the work under lock \"deaf\" still runs after the loss")) {
      Callable<?> work =
          () -> {
            StileLock lock = CurrentLock.get();
            server.breakLock(lock.key());
            lock.keepAsync(lock.lease());
            assertThatThrownBy(() -> Thread.sleep(60_000)).isInstanceOf(InterruptedException.class);
            await()
                .until(() -> {
                  driver.overrun().getQueue().forEach(Runnable::run);
                  return overruns.lines.size() == 1;
                });
            return null;
          };
      assertThatThrownBy(() -> shop.withoutTransaction("deaf", work))
          .isInstanceOf(LeaseLostException.class);
    }
  }

  @Test
  void maxHoldEndsAMethodThatHangs() {
    assertThatThrownBy(shop::hang).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void lostLockIsNotReleasedBeforeTheFutureOfAReentrantCall() {
    var later = CompletableFuture.delayedExecutor(300, TimeUnit.MILLISECONDS);
    var work = new CompletableFuture<String>();
    Callable<?> inner =
        () -> {
          StileLock lock = CurrentLock.get();
          server.breakLock(lock.key());
          lock.onLost(() -> work.completeAsync(() -> "stopped", later));
          lock.keepAsync(lock.lease());
          return work;
        };
    Callable<?> outer = () -> shop.withoutTransaction("broken", inner) != null;
    assertThatThrownBy(() -> shop.withoutTransaction("broken", outer))
        .isInstanceOf(LeaseLostException.class);
    assertThat(work).isDone();
  }

  @Test
  void streamIsReadUnderTheLock() throws Exception {
    Callable<?> objects = () -> Stream.of(1, 2).map(each -> CurrentLock.get().isHeld());
    Callable<?> ints = () -> IntStream.of(1).map(each -> CurrentLock.get().key().length());
    assertThat(((Stream<?>) shop.withoutTransaction("lazy", objects)).toArray())
        .containsExactly(true, true);
    assertThat((IntStream) shop.withoutTransaction("lazy", ints)).containsExactly(4);
  }

  @Test
  void otherLateWorkIsRefused() {
    Callable<Integer> callable = WithLockTest::sell;
    Mono<Integer> mono = Mono.fromCallable(callable);
    for (Object late :
        List.of(
            callable,
            mono,
            mono.flux(),
            Optional.of(mono),
            Optional.of(new CompletableFuture<>().minimalCompletionStage()),
            new SubmissionPublisher<>(),
            new DeferredResult<>(),
            new WebAsyncTask<>(callable),
            ResponseEntity.ok(mono))) {
      assertThatThrownBy(() -> shop.withoutTransaction("refused", () -> late))
          .isInstanceOf(IllegalStateException.class)
          .hasMessageContainingAll("Shop.withoutTransaction", "would not cover");
    }
  }

  private Void sellAndLose() {
    sell();
    StileLock lock = CurrentLock.get();
    server.breakLock(lock.key());
    lock.keepAsync(Duration.ofMinutes(1)).exceptionally(error -> null).join();
    return null;
  }

  @Test
  void knownLossTurnsTheCommitIntoARollback(@Autowired PlatformTransactionManager transactions) {
    Callable<Void> interrupted =
        () -> {
          sellAndLose();
          Thread.sleep(100_000); // By default, a checked exception commits.
          return null;
        };
    Callable<Void> inner = () -> new TransactionTemplate(transactions).execute(s -> sellAndLose());
    List<ThrowingCallable> calls =
        List.of(
            () -> shop.withDefaultRules(this::sellAndLose),
            () -> shop.withDefaultRules(interrupted),
            () -> shop.withoutTransaction("till", inner));
    for (ThrowingCallable call : calls) {
      assertThatThrownBy(call).isInstanceOf(LeaseLostException.class);
      assertThat(sold()).isZero();
    }
  }

  @Test
  void detachIsNoLoss() throws Exception {
    shop.withDefaultRules(() -> sell() + CurrentLock.get().detach());
    server.breakLock("till");
    assertThat(sold()).isOne();
  }

  @Test
  void busyKeySkipsTheMethodSilently() throws Exception {
    StileLock blocker = client.acquire("sweep");
    shop.sweepAtOnce();
    assertThat(served(() -> shop.sweep(WithLockTest::sell))).isEmpty();
    assertThat(sold()).isZero();
    blocker.release();
    assertThat(served(() -> shop.sweep(WithLockTest::sell))).contains(1);
    assertThat(warnings.lines).isEmpty();
  }

  @Test
  void transactionGetsItsKeyAgainAfterARolledBackSavepoint(
      @Autowired PlatformTransactionManager transactions) throws Exception {
    var savepoint = new TransactionTemplate(transactions);
    savepoint.setPropagationBehavior(TransactionDefinition.PROPAGATION_NESTED);
    Runnable retry =
        () -> {
          savepoint.executeWithoutResult(status -> {
            shop.sellIfFree(7);
            status.setRollbackOnly();
          });
          shop.sellIfFree(7);
        };
    shop.inTransaction(7, Executors.callable(retry));
    assertThat(sold()).as("under the transaction's lock").isOne();
    new TransactionTemplate(transactions).executeWithoutResult(status -> retry.run());
    assertThat(sold()).as("under the lock of the first call").isEqualTo(2);
  }

  /** Repeats a call that a busy machine has not answered in time. */
  private static <T> T served(Callable<T> call) {
    return await().ignoreException(NotGrantedException.class).until(call, result -> true);
  }

  @Test
  void openTransactionIsReportedOnce(@Autowired PlatformTransactionManager transactions) {
    Runnable twice =
        () -> {
          for (int i = 0; i < 2; i++) {
            assertThat(shop.report().join()).isTrue();
            shop.audit();
            assertThat(shop.withKey("gate").key()).isEqualTo("gate");
          }
        };
    new TransactionTemplate(transactions).executeWithoutResult(status -> twice.run());
    assertThat(warnings.lines)
        .singleElement()
        .asString()
        .contains("Shop.withKey", "open transaction");
  }

  @Test
  void persistenceContextOfARequestIsReportedOnce() {
    shop.deposit();
    assertThat(warnings.lines).isEmpty();

    // As OpenEntityManagerInViewInterceptor does, which would need a servlet container.
    MethodInterceptor unused = call -> null;
    var holder = new EntityManagerHolder(ProxyFactory.getProxy(EntityManager.class, unused));
    TransactionSynchronizationManager.bindResource("factory", holder);
    try {
      shop.deposit();
      shop.deposit();
    } finally {
      TransactionSynchronizationManager.unbindResource("factory");
    }
    assertThat(warnings.lines)
        .singleElement()
        .asString()
        .contains("Shop.deposit", "spring.jpa.open-in-view=false");
  }
}
