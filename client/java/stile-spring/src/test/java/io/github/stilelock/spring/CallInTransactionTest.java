package io.github.stilelock.spring;

import static io.github.stilelock.spring.Bank.KEY;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatNoException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import io.github.stilelock.Every;
import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.StileTest;
import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.test.context.transaction.TestTransaction;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A method that is called in a transaction holds its lock until that transaction has ended. */
@StileTest
@SpringBootTest(
    classes = {Bank.class, StileAutoConfiguration.class, WithLockPostProcessor.class},
    properties = "stile.retry-for=60s")
class CallInTransactionTest {
  @Autowired Bank.Accounts accounts;
  @Autowired PlatformTransactionManager transactions;

  @Autowired
  @Qualifier("archive")
  PlatformTransactionManager archive;

  @Autowired Stile client;
  @Autowired TestServer server;

  @BeforeEach
  void reset() {
    accounts.reset();
  }

  @AfterEach
  void nothingStaysHeld() {
    await().until(() -> !isHeld());
  }

  private boolean isHeld() {
    return server.isHeld(KEY);
  }

  private void inTransaction(Runnable work) {
    in(transactions, PROPAGATION_REQUIRED, work);
  }

  private static void in(PlatformTransactionManager manager, int propagation, Runnable work) {
    new TransactionTemplate(manager, new DefaultTransactionDefinition(propagation))
        .executeWithoutResult(status -> work.run());
  }

  private StileLock lock() {
    return (StileLock) accounts.call(KEY, CurrentLock::get);
  }

  private void lose(StileLock lock) {
    server.breakLock(KEY);
    lock.keepAsync(Duration.ofMinutes(1)).exceptionally(error -> null).join();
  }

  @Test
  void noUpdateIsLost() throws Exception {
    var threads = Executors.newFixedThreadPool(8);
    threads.invokeAll(
        Collections.nCopies(80, Executors.callable(() -> inTransaction(accounts::deposit))));
    threads.shutdown();
    assertThat(accounts.balance()).isEqualTo(80);
  }

  @Test
  void laterCallsShareTheLockUntilTheCommit() {
    inTransaction(() -> {
      long token = accounts.deposit();
      assertThat(accounts.deposit()).isEqualTo(token);
      assertThat(accounts.tokenIfFree()).isEqualTo(token);
      accounts.inOwnTransaction();
      in(transactions, PROPAGATION_REQUIRES_NEW, accounts::tokenIfFree);
      assertThat(isHeld()).isTrue();
      assertThatThrownBy(CurrentLock::get).isInstanceOf(IllegalStateException.class);
    });
    assertThat(isHeld()).isFalse();
    assertThat(accounts.balance()).isEqualTo(2);
  }

  @Test
  void failedMethodHoldsItsLockUntilTheRollback() {
    var failure = new IllegalStateException("overdrawn");
    Supplier<?> failing =
        () -> {
          throw failure;
        };
    new TransactionTemplate(transactions)
        .executeWithoutResult(status -> {
          assertThatThrownBy(() -> accounts.call(KEY, failing)).isSameAs(failure);
          assertThat(isHeld()).isTrue();
          status.setRollbackOnly();
        });
    assertThat(isHeld()).isFalse();
  }

  @Test
  void savepointDoesNotEndTheLock() {
    inTransaction(() -> {
      in(transactions, PROPAGATION_NESTED, accounts::deposit);
      assertThat(isHeld()).isTrue();
    });
  }

  private void runLocked(String key, LockOptions options) {
    assertThatNoException().isThrownBy(() -> client.runLocked(key, options, lock -> {}));
  }

  @Test
  void directBlockInAWritingTransactionWarnsOnceForEachPlace() {
    var readOnly = new TransactionTemplate(transactions);
    readOnly.setReadOnly(true);
    LockOptions exclusive = LockOptions.defaults();
    try (var warnings = new Warnings(CallInTransactionTest.class.getPackageName())) {
      runLocked("outside", exclusive);
      readOnly.executeWithoutResult(status -> runLocked("read-only", exclusive));
      inTransaction(() -> {
        accounts.deposit();
        runLocked("shared", exclusive.withShare(2));
        in(transactions, PROPAGATION_NOT_SUPPORTED, () -> runLocked("suspended", exclusive));
        runLocked("first", exclusive);
        runLocked("second", exclusive);
        assertThatNoException()
            .isThrownBy(() -> client.runOnce("job", Every.of(Duration.ofSeconds(1)), lock -> {}));
      });
      assertThat(warnings.lines)
          .hasSize(2)
          .allMatch(it -> it.contains("CallInTransactionTest.java:"));
      assertThat(warnings.lines.getFirst()).contains("\"first\"", "@WithLock");
      assertThat(warnings.lines.getLast()).contains("\"job\"", "stays recorded");
    }
  }

  @Test
  @Transactional
  void directBlockInTheTransactionOfATestDoesNotWarn() throws InterruptedException {
    try (var warnings = new Warnings(CallInTransactionTest.class.getPackageName())) {
      client.runLocked(KEY, lock -> {});
      assertThat(warnings.lines).isEmpty();
    }
  }

  @Test
  void readOnlyOfAMethodThatJoinsIsIgnoredAsInSpring() {
    inTransaction(() -> {
      accounts.read();
      assertThat(isHeld()).isTrue();
    });
  }

  @Test
  void methodThatWritesNothingInTheTransactionReleasesAtItsEnd() {
    List<Runnable> calls =
        List.of(
            accounts::inOwnTransaction,
            accounts::outsideTransaction,
            accounts::archive,
            () -> accounts.call(KEY, () -> CurrentLock.get().releaseAsync().join()),
            () -> in(transactions, PROPAGATION_REQUIRES_NEW, accounts::deposit),
            () -> in(transactions, PROPAGATION_NOT_SUPPORTED, accounts::deposit),
            () ->
                in(
                    transactions,
                    PROPAGATION_NOT_SUPPORTED,
                    () -> in(archive, PROPAGATION_REQUIRED, this::lock)));
    for (Runnable call : calls) {
      inTransaction(() -> {
        call.run();
        assertThat(isHeld()).as("call %d", calls.indexOf(call)).isFalse();
      });
    }
    var readOnly = new TransactionTemplate(transactions);
    readOnly.setReadOnly(true);
    readOnly.executeWithoutResult(status -> {
      assertThat(lock().isHeld()).isFalse();
      Supplier<?> losing =
          () -> {
            server.breakLock(KEY);
            return null;
          };
      assertThatThrownBy(() -> accounts.call(KEY, losing)).isInstanceOf(LeaseLostException.class);
    });
  }

  @Test
  void explicitReleaseEndsTheLockOfAnEarlierCall() {
    inTransaction(() -> {
      long token = accounts.deposit();
      accounts.call(KEY, () -> CurrentLock.get().releaseAsync().join());
      assertThat(isHeld()).isFalse();
      assertThat(accounts.deposit()).isGreaterThan(token);
      assertThat(isHeld()).isTrue();
    });
    assertThat(accounts.balance()).isEqualTo(2);
  }

  @Test
  void transactionInsideTheMethodDoesNotEndTheLock() {
    inTransaction(() -> {
      accounts.call(
          KEY,
          () -> {
            in(transactions, PROPAGATION_REQUIRES_NEW, () -> {});
            return accounts.deposit();
          });
      assertThat(isHeld()).isTrue();
    });
  }

  @Test
  void lockOutlastsTheInnerTransactionOfAnotherDatabase() {
    inTransaction(() -> {
      in(archive, PROPAGATION_REQUIRED, accounts::deposit);
      assertThat(isHeld()).isTrue();
    });
  }

  @Test
  void managerNeedNotBeABean(@Autowired JdbcTemplate sql) {
    var manager = new DataSourceTransactionManager(sql.getDataSource());
    in(manager, PROPAGATION_REQUIRED, () -> assertThat(lock().isHeld()).isTrue());
    assertThat(isHeld()).isFalse();
    assertThatThrownBy(() -> in(manager, PROPAGATION_REQUIRED, () -> lose(lock())))
        .isInstanceOf(LeaseLostException.class);
  }

  @Test
  void skippedCallHoldsNothing() throws Exception {
    StileLock blocker = client.acquire(KEY);
    inTransaction(() -> assertThat(accounts.tokenIfFree()).isNull());
    blocker.release();
  }

  private void assertAnotherKeyFails() {
    assertThatThrownBy(() -> accounts.call("another", () -> null))
        .isInstanceOf(LeaseLostException.class);
  }

  @Test
  void lossAfterTheMethodFailsLaterCallsAndTheCommit() {
    Runnable work =
        () -> {
          accounts.deposit();
          lose(lock());
          assertThatThrownBy(accounts::deposit).isInstanceOf(LeaseLostException.class);
          await().pollInSameThread().untilAsserted(this::assertAnotherKeyFails);
          in(transactions, PROPAGATION_REQUIRES_NEW, () -> {}); // It has not used the lock.
        };
    assertThatThrownBy(() -> inTransaction(work))
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContainingAll("\"account\"", "Accounts.deposit", "rolled back");
    assertThat(accounts.balance()).isZero();
    assertThat(Thread.interrupted()).isFalse();
  }

  @Test
  void maxHoldCountsUntilTheCommitAndInterruptsALaterCall() throws InterruptedException {
    TransactionStatus transaction = transactions.getTransaction(null);
    try {
      accounts.sleep(0);
      assertThatThrownBy(() -> accounts.sleep(100_000)).isInstanceOf(LeaseLostException.class);
      assertThat(Thread.interrupted()).isFalse();
    } finally {
      assertThatThrownBy(() -> transactions.commit(transaction))
          .isInstanceOf(LeaseLostException.class);
    }
  }

  @Test
  void callbacksAfterTheCommitFindTheKeyFree() {
    var held = new ArrayList<Boolean>();
    var callbacks =
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            held.add(isHeld());
            held.add(lock().isHeld());
          }

          @Override
          public void afterCompletion(int status) {
            held.add(lock().isHeld());
          }
        };
    inTransaction(() -> {
      TransactionSynchronizationManager.registerSynchronization(callbacks);
      accounts.deposit();
    });
    assertThat(held).containsExactly(false, false, false);
  }

  @Test
  void lossThatIsFoundAfterTheCommitIsThrownAfterAllCallbacks() {
    var balances = new ArrayList<Integer>();
    var callback =
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            balances.add(accounts.balance());
          }
        };
    Runnable work =
        () -> {
          accounts.deposit();
          TransactionSynchronizationManager.registerSynchronization(callback);
          server.breakLock(KEY);
        };
    assertThatThrownBy(() -> inTransaction(work))
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContaining("has committed");
    assertThat(balances).containsExactly(1);
  }

  @Test
  void lockWaitsForBothTheFutureAndTheTransaction() {
    var early = new CompletableFuture<String>();
    var late = new FutureTask<>(() -> "done");
    inTransaction(() -> {
      accounts.call(KEY, () -> early);
      early.complete("done");
      accounts.call(KEY, () -> late);
    });
    assertThat(isHeld()).isTrue();
    late.run();
  }

  @Test
  @Transactional
  void transactionOfTheTestRunnerHoldsNoLock() {
    assertThat(lock().isHeld()).isFalse();
    TestTransaction.end();
    TestTransaction.start();
    assertThat(lock().isHeld()).isFalse();

    Runnable holds = () -> assertThat(lock().isHeld()).isTrue();
    in(transactions, PROPAGATION_REQUIRES_NEW, holds);
    CompletableFuture.runAsync(() -> inTransaction(holds), task -> new Thread(task).start()).join();
  }
}
