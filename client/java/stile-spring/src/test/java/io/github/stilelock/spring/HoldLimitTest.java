package io.github.stilelock.spring;

import static io.github.stilelock.spring.Bank.KEY;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatNoException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockOptions;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileLock;
import io.github.stilelock.testing.StileTest;
import io.github.stilelock.testing.TestServer;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.EntityTransaction;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A transaction fails only if it keeps a rival waiting, or is idle. */
@StileTest
@SpringBootTest(
    classes = {Bank.class, StileAutoConfiguration.class, HoldLimitTest.ShortLimit.class},
    properties = "stile.retry-for=60s")
class HoldLimitTest {
  private static final Duration LIMIT = Duration.ofMillis(500);
  private static final Duration DEADLOCK = Duration.ofMillis(500);
  private static final Duration BEYOND_LIMIT = LIMIT.plusMillis(200);

  static class ShortLimit {
    @Bean
    static WithLockPostProcessor withLock() {
      return new WithLockPostProcessor(new HoldLimit.Times(LIMIT, DEADLOCK, Duration.ofMillis(20)));
    }
  }

  @Autowired Bank.Accounts accounts;
  @Autowired PlatformTransactionManager transactions;
  @Autowired TestServer server;
  @Autowired Stile client;

  private CompletableFuture<?> rival = CompletableFuture.completedFuture(null);

  @BeforeEach
  void reset() {
    accounts.reset();
  }

  @AfterEach
  void awaitRival() {
    rival.join();
  }

  private static void in(PlatformTransactionManager manager, Runnable work) {
    new TransactionTemplate(manager).executeWithoutResult(status -> work.run());
  }

  private StileLock lock() {
    return (StileLock) accounts.call(KEY, CurrentLock::get);
  }

  private boolean staysHeld() {
    await().pollInSameThread().during(BEYOND_LIMIT).until(() -> server.isHeld(KEY));
    return true;
  }

  private boolean keepsRivalWaiting() {
    rival = CompletableFuture.runAsync(this::lock, Thread::startVirtualThread);
    await().during(BEYOND_LIMIT).until(() -> !rival.isDone());
    return true;
  }

  @Test
  void deadlockEndsWithACommitThatFailsAndNamesBothWaysOut() {
    Runnable waitForRival =
        () -> {
          accounts.deposit();
          StileLock lock = lock();
          CompletableFuture.runAsync(this::lock).join();
          assertThat(lock.isLost()).isTrue();
          assertThatThrownBy(() -> accounts.call("next", () -> null))
              .isInstanceOf(LeaseLostException.class);
        };
    assertThatThrownBy(() -> in(transactions, waitForRival))
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContainingAll(
            "\"account\"", "rolled back", "method that begins the transaction", "smaller batches");
    assertThat(accounts.balance()).isZero();
  }

  @Test
  void limitDoesNotApplyToAMethodThatRuns() {
    in(
        transactions,
        () -> {
          lock();
          accounts.call(KEY, this::keepsRivalWaiting);
        });
  }

  @Test
  void longTransactionWithoutARivalCommits() {
    in(
        transactions,
        () -> {
          accounts.deposit();
          staysHeld();
        });
    assertThat(accounts.balance()).isOne();
  }

  @Test
  void busyTransactionLosesItsLockToARival() {
    Runnable workOn =
        () -> {
          StileLock lock = lock();
          rival = CompletableFuture.runAsync(this::lock, Thread::startVirtualThread);
          await().pollInSameThread().until(lock::isLost);
        };
    assertThatThrownBy(() -> in(transactions, workOn)).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void idleTransactionLosesItsLock() {
    Runnable hang =
        () -> {
          var lost = new CompletableFuture<Boolean>();
          lock().onLost(() -> lost.complete(true));
          lost.orTimeout(1, TimeUnit.MINUTES).join();
        };
    assertThatThrownBy(() -> in(transactions, hang))
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContaining("had not run");
  }

  /** The rival holds "a", and waits for "b" as soon as that is held. */
  private void startRivalInKeyOrder() throws InterruptedException {
    StileLock first = client.acquire("a");
    rival =
        CompletableFuture.runAsync(
            () -> {
              try (first) {
                await().until(() -> server.isHeld("b"));
                accounts.call("b", () -> null);
              }
            },
            Thread::startVirtualThread);
  }

  /** The outer call keeps the limit of the commit out of the test. */
  private void holdingB(Supplier<?> work) {
    in(
        transactions,
        () -> {
          accounts.call("b", () -> null);
          accounts.call("b", work);
        });
  }

  @Test
  void waitOutOfKeyOrderEndsADeadlock() throws InterruptedException {
    startRivalInKeyOrder();
    assertThatThrownBy(() -> holdingB(() -> accounts.call("a", () -> null)))
        .isInstanceOf(NotGrantedException.class)
        .hasMessageContainingAll("deadlock", "\"a\"", "\"b\"");
    assertThat(Thread.interrupted()).isFalse();
  }

  @Test
  void waitOfTheMethodIsKept() throws InterruptedException {
    startRivalInKeyOrder();
    assertThatThrownBy(() -> holdingB(() -> accounts.callWithinASecond("a")))
        .isInstanceOf(NotGrantedException.class)
        .hasMessageNotContaining("deadlock");
  }

  @Test
  void waitWithoutARivalHasNoLimit() throws InterruptedException {
    client.acquire("a").releaseAfter(BEYOND_LIMIT);
    holdingB(() -> accounts.call("a", () -> null));
    assertThat(server.isHeld("a")).isFalse();
  }

  private void waitWhileARivalWantsB(String key) {
    holdingB(() -> {
      rival =
          CompletableFuture.runAsync(
              () -> accounts.call("b", () -> null), Thread::startVirtualThread);
      return accounts.call(key, () -> null);
    });
  }

  @Test
  void waitInKeyOrderHasNoLimit() throws InterruptedException {
    client.acquire("c").releaseAfter(BEYOND_LIMIT);
    assertThatNoException().isThrownBy(() -> waitWhileARivalWantsB("c"));
  }

  @Test
  void waitForAKeyThatChangesHandsHasNoLimit() {
    Executor shortlyAfter = CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS);
    List<CompletableFuture<Void>> holders =
        Stream.generate(() -> client.acquireAsync("a", LockOptions.defaults()))
            .limit(20)
            .map(grant -> grant.thenAcceptAsync(StileLock::close, shortlyAfter))
            .toList();
    assertThatNoException().isThrownBy(() -> waitWhileARivalWantsB("a"));
    holders.forEach(CompletableFuture::join);
  }

  @Test
  void jpaWritesBeforeTheLastCheck() {
    var calls = new CopyOnWriteArrayList<String>();
    Supplier<?> waitForRow = () -> CompletableFuture.runAsync(this::lock).join();
    assertThatThrownBy(() -> in(jpa(calls, Map.of("flush", waitForRow)), this::lock))
        .isInstanceOf(LeaseLostException.class);
    assertThat(calls).containsSubsequence("flush", "rollback").doesNotContain("commit");
  }

  @Test
  void commitThatHasBegunKeepsTheLock() {
    var calls = new CopyOnWriteArrayList<String>();
    in(jpa(calls, Map.of("commit", this::keepsRivalWaiting)), this::lock);
    rival.join();
    assertThat(calls).contains("commit");
    assertThat(server.isHeld(KEY)).isFalse();
  }

  private static JpaTransactionManager jpa(List<String> calls, Map<String, Supplier<?>> actions) {
    var factory = ProxyFactory.getProxy(EntityManagerFactory.class, new Provider(calls, actions));
    var manager = new JpaTransactionManager(factory);
    CommitCheck.addTo(manager);
    return manager;
  }

  /** A JPA provider that notes the names of its calls, and runs the actions of these names. */
  private record Provider(List<String> calls, Map<String, Supplier<?>> actions)
      implements MethodInterceptor {
    @Override
    public Object invoke(MethodInvocation call) {
      String name = call.getMethod().getName();
      calls.add(name);
      actions.getOrDefault(name, () -> null).get();
      Class<?> type = call.getMethod().getReturnType();
      if (type == boolean.class) {
        return !name.equals("getRollbackOnly");
      }
      boolean isOfProvider = type == EntityManager.class || type == EntityTransaction.class;
      return isOfProvider ? ProxyFactory.getProxy(type, this) : null;
    }
  }
}
