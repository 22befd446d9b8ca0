package io.github.stilelock;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.testing.TestServer;
import io.reactivex.rxjava3.core.Completable;
import io.reactivex.rxjava3.core.Flowable;
import io.reactivex.rxjava3.core.Maybe;
import io.reactivex.rxjava3.core.Observable;
import io.reactivex.rxjava3.core.Single;
import io.smallrye.mutiny.Multi;
import io.smallrye.mutiny.Uni;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import kotlin.sequences.SequencesKt;
import kotlinx.coroutines.flow.FlowKt;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** The warning about work that has not begun, with the real libraries: SPEC.md 13.33. */
class LazyResultsTest {
  private final Warnings log = new Warnings();
  private final LazyResults results = new LazyResults(new Log(log));

  static List<Object> lazy() {
    return List.of(
        Mono.fromCallable(() -> 1),
        Mono.just(1).map(one -> 2),
        Flux.range(1, 2),
        (Flow.Publisher<Void>) subscriber -> {},
        Completable.never(),
        Flowable.never(),
        Maybe.never(),
        Observable.never(),
        Single.never(),
        io.reactivex.Completable.never(),
        io.reactivex.Maybe.never(),
        io.reactivex.Observable.never(),
        io.reactivex.Single.never(),
        Uni.createFrom().item(() -> 1),
        Multi.createFrom().range(1, 2),
        FlowKt.asFlow(List.of(1)),
        SequencesKt.generateSequence(() -> 1),
        Stream.of(1).map(one -> 2),
        IntStream.of(1).map(one -> 2));
  }

  static List<Object> finished() {
    return List.of(
        "text",
        List.of(1),
        new CompletableFuture<Void>(),
        Mono.just(1),
        Mono.empty(),
        List.of(1).stream(),
        IntStream.of(1),
        LongStream.of(1),
        DoubleStream.of(1));
  }

  @ParameterizedTest(autoCloseArguments = false)
  @MethodSource
  void lazy(Object result) {
    assertThat(results.check(result, this, "door")).isSameAs(result);
    assertThat(log.messages).singleElement().asString().contains(result.getClass().getName());
  }

  @ParameterizedTest(autoCloseArguments = false)
  @MethodSource
  void finished(Object result) {
    assertThat(results.check(result, this, "door")).isSameAs(result);
    assertThat(log.messages).isEmpty();
  }

  @Test
  void eachBlockWithAResultWarnsOnce() throws Exception {
    Mono<Integer> work = Mono.fromCallable(() -> 1);
    var options = LockOptions.defaults();
    try (var node = new TestServer();
        Stile locks =
            Stile.builder(node.addresses()).retryFor(Duration.ofHours(1)).logger(log).connect()) {
      for (int round = 0; round < 2; round++) {
        assertThat((Object) locks.callLocked("a", lock -> work)).isSameAs(work);
        assertThat(locks.callIfFree("b" + round, lock -> work)).containsSame(work);
        assertThat((Object) locks.callAllLocked(List.of("c", "x"), options, group -> work))
            .isSameAs(work);
        assertThat(locks.callLockedAsync("d", lock -> completedFuture(work)).get()).isSameAs(work);
      }
    }
    // Closing waits for a queued warning only for a second.
    await()
        .atMost(Duration.ofMinutes(1))
        .until(() -> log.messages.stream().anyMatch(text -> text.contains("block of \"d\"")));
    assertThat(log.messages)
        .filteredOn(text -> text.contains("runs without the lock"))
        .map(text -> text.split("\"")[1])
        .containsExactly("a", "b0", "c", "d");
  }
}
