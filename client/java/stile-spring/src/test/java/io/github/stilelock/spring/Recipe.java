package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestServer;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.LongFunction;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.transaction.ReactiveTransaction;
import org.springframework.transaction.ReactiveTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.reactive.TransactionalOperator;
import reactor.core.Disposable;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/**
 * The tests of a recipe for reactive code in README.md. It is public, because the recipes call its
 * classes.
 */
public abstract class Recipe {
  private static final Duration PATIENCE = Duration.ofSeconds(60);
  private static final String KEY = "orders/7";
  private static final List<String> ONE_RUN = List.of("begin", "work", "commit");

  @AutoClose private final TestServer node = new TestServer();

  @AutoClose
  private final Stile locks = Stile.builder(node.addresses()).retryFor(PATIENCE).connect();

  private final Orders orders = new Orders();
  @AutoClose private URLClassLoader loader;
  private LongFunction<Mono<Long>> ship;

  /** A database whose steps take time. It notes each step when that step ends. */
  public static final class Orders implements ReactiveTransactionManager {
    private final List<String> steps = new CopyOnWriteArrayList<>();
    private final CompletableFuture<Void> paused = new CompletableFuture<>();
    private final CompletableFuture<Void> resumed = new CompletableFuture<>();
    private volatile String pauseAt = "";
    private volatile boolean fails;
    private volatile boolean commitFails;

    Orders() {}

    /** Returns the token. */
    public Mono<Long> markShipped(long id, long token) {
      return step("work").then(fails ? Mono.error(new ArithmeticException()) : Mono.just(token));
    }

    @Override
    public Mono<ReactiveTransaction> getReactiveTransaction(TransactionDefinition definition) {
      return step("begin").thenReturn(new ReactiveTransaction() {});
    }

    @Override
    public Mono<Void> commit(ReactiveTransaction transaction) {
      return step("commit")
          .then(commitFails ? Mono.error(new ArithmeticException()) : Mono.empty());
    }

    @Override
    public Mono<Void> rollback(ReactiveTransaction transaction) {
      return step("rollback");
    }

    /** As in a database, a step goes on when its subscriber is gone. */
    private Mono<Void> step(String name) {
      return Mono.fromFuture(() -> start(name).thenRun(() -> steps.add(name)), true);
    }

    private CompletableFuture<?> start(String name) {
      if (!name.equals(pauseAt)) {
        return Mono.delay(Duration.ofMillis(1)).toFuture();
      }
      paused.complete(null);
      return resumed;
    }
  }

  Recipe() {}

  /** Returns the directory of the compiled class {@code Shipping}. */
  abstract Path classes();

  @BeforeEach
  void load() throws Exception {
    loader = new URLClassLoader(new URL[] {classes().toUri().toURL()});
    ship = shipWith(locks);
  }

  @SuppressWarnings("unchecked")
  private LongFunction<Mono<Long>> shipWith(Stile client) throws Exception {
    return (LongFunction<Mono<Long>>)
        loader
            .loadClass("Shipping")
            .getConstructors()[0]
            .newInstance(client, orders, TransactionalOperator.create(orders));
  }

  private void awaitWaiters(int count) {
    await()
        .atMost(PATIENCE)
        .until(() -> locks.holder(KEY).orElseThrow().waiting().orElseThrow() == count);
  }

  private void assertWholeRuns() {
    int runs = orders.steps.size() / ONE_RUN.size();
    assertThat(orders.steps)
        .isEqualTo(Collections.nCopies(runs, ONE_RUN).stream().flatMap(List::stream).toList());
  }

  @Test
  void transactionsDoNotOverlap() {
    var tokens = Flux.range(0, 30).flatMap(call -> ship.apply(7)).collectList().block(PATIENCE);
    assertThat(tokens).hasSize(30).doesNotHaveDuplicates();
    assertWholeRuns();
    assertThat(node.isHeld(KEY)).isFalse();
  }

  @Test
  void errorReachesTheCallerAndTheRollbackIsUnderTheLock() throws Exception {
    orders.fails = true;
    orders.pauseAt = "rollback";
    CompletableFuture<Long> call = ship.apply(7).toFuture();
    orders.paused.get();
    assertThat(locks.holder(KEY)).isPresent();
    orders.resumed.complete(null);
    assertThatThrownBy(call::join).hasCauseInstanceOf(ArithmeticException.class);
    assertThat(orders.steps).containsExactly("begin", "work", "rollback");
    await().atMost(PATIENCE).until(() -> !node.isHeld(KEY));
  }

  @Test
  void failedCommitReachesTheCallerAndTheNextCallSucceeds() {
    orders.commitFails = true;
    assertThatThrownBy(() -> ship.apply(7).block(PATIENCE)).isInstanceOf(ArithmeticException.class);
    orders.commitFails = false;
    assertThat(ship.apply(7).block(PATIENCE)).isPositive();
    assertThat(node.isHeld(KEY)).isFalse();
  }

  @Test
  void lostLockReachesTheCaller() throws Exception {
    orders.pauseAt = "work";
    CompletableFuture<Long> call = ship.apply(7).toFuture();
    orders.paused.get();
    node.breakLock(KEY);
    orders.resumed.complete(null);
    assertThatThrownBy(call::join).hasCauseInstanceOf(LeaseLostException.class);
  }

  @Test
  void outageReachesTheCallerAndNoTransactionBegins() throws Exception {
    node.kill(0);
    try (Stile impatient = Stile.connect(node.addresses())) {
      Mono<Long> call = shipWith(impatient).apply(7);
      assertThatThrownBy(() -> call.block(PATIENCE)).isInstanceOf(NoConnectionException.class);
    }
    assertThat(orders.steps).isEmpty();
  }

  @Test
  void cancelledWaiterLeavesTheQueue() throws Exception {
    locks.runLocked(
        KEY,
        lock -> {
          Disposable call = ship.apply(7).subscribe();
          awaitWaiters(1);
          call.dispose();
          awaitWaiters(0);
        });
    assertThat(node.isHeld(KEY)).isFalse();
    assertThat(orders.steps).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(strings = {"work", "commit"})
  void cancelledTransactionKeepsTheLockToItsEnd(String step) throws Exception {
    orders.pauseAt = step;
    Disposable call = ship.apply(7).subscribe();
    orders.paused.get();
    call.dispose();
    await().during(Duration.ofMillis(200)).atMost(PATIENCE).until(() -> node.isHeld(KEY));
    orders.resumed.complete(null);
    locks.runLocked(KEY, lock -> assertThat(orders.steps).isEqualTo(ONE_RUN));
  }

  @Test
  void cancellingAtAnyMomentLeavesNoKeyHeld() throws Exception {
    var random = new Random(1);
    Flux.range(0, 100)
        .flatMap(call -> ship.apply(7).take(Duration.ofMillis(random.nextInt(15))), 3)
        .blockLast(PATIENCE);
    locks.runLocked(KEY, lock -> assertWholeRuns());
  }
}
