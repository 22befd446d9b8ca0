package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class HookTest extends WithServer {
  private final List<StileEvent> events = new CopyOnWriteArrayList<>();
  private final List<Thread> threads = new CopyOnWriteArrayList<>();

  @AutoClose
  final Stile observed =
      Stile.builder(node.addresses())
          .retryFor(HOUR)
          .onEvent(event -> {
            threads.add(Thread.currentThread());
            events.add(event);
          })
          .connect();

  /** Closes the client first, so that no event is missed. */
  private List<String> allEvents() {
    observed.close();
    return events.stream()
        .map(e -> e.kind() + " " + e.key() + (e.error() == null ? "" : " failed"))
        .toList();
  }

  @Test
  void waitAndHoldComeOnTheCallingThread() throws Exception {
    long token =
        observed.callLocked(
            "tür",
            lock -> {
              Thread.sleep(20);
              return lock.token();
            });
    assertThat(allEvents()).containsExactly("WAIT tür", "HOLD tür");
    assertThat(events).allMatch(event -> event.token() == token);
    assertThat(events.get(1).duration()).isGreaterThanOrEqualTo(Duration.ofMillis(20));
    assertThat(threads).containsOnly(Thread.currentThread());
  }

  @Test
  void eachWayToEndALockHasOneHold() throws Exception {
    StileLock twice = observed.acquire("a");
    twice.release();
    twice.close();
    observed.resume("b", observed.acquire("b").detach()).releaseAfter(HOUR);
    observed.runOnce("c", Every.of(HOUR), lock -> {});
    observed.runOnce("c", Every.of(HOUR), lock -> {});
    observed.asLock("d").lock();
    observed.asLock("d").unlock();
    observed.acquireAsync("e", DEFAULTS).get().releaseAsync().get();
    assertThat(String.join(", ", allEvents()))
        .isEqualTo(
            "WAIT a, HOLD a, WAIT b, HOLD b, WAIT b, HOLD b, WAIT c, HOLD c, WAIT c failed,"
                + " WAIT d, HOLD d, WAIT e, HOLD e");
  }

  @Test
  void failedWaitsHaveTheirError() throws Exception {
    locks.acquire("door", DEFAULTS.withLease(HOUR));
    assertThatThrownBy(() -> observed.acquire("door", Duration.ofMillis(50)))
        .isInstanceOf(NotGrantedException.class)
        .isSameAs(events.get(0).error());
    assertThat(events.get(0).duration()).isGreaterThanOrEqualTo(Duration.ofMillis(50));
    observed.acquireAsync("door", DEFAULTS).cancel(true);
    await().until(() -> events.size() == 2);
    assertThat(events.get(1).error()).isInstanceOf(CancellationException.class);
    assertThat(allEvents()).containsExactly("WAIT door failed", "WAIT door failed");
    assertThat(events).allMatch(event -> event.token() == 0);
  }

  @Test
  void lossComesBeforeItsHoldUnlessOnlyTheReleaseTells() throws Exception {
    StileLock noticed = observed.acquire("a");
    lose(noticed);
    assertThatThrownBy(noticed::close).isInstanceOf(LeaseLostException.class);
    await().until(() -> events.size() == 3);
    StileLock unnoticed = observed.acquire("b");
    node.breakLock("b");
    assertThatThrownBy(unnoticed::release).isInstanceOf(LeaseLostException.class);
    await().until(() -> events.size() == 6);
    observed.acquire("c");
    assertThat(String.join(", ", allEvents()))
        .isEqualTo(
            "WAIT a, LOSS a failed, HOLD a, WAIT b, HOLD b, LOSS b failed,"
                + " WAIT c, LOSS c failed, HOLD c");
  }

  @Test
  void severalKeysReportOnlyWhatTheCallerGets() throws Exception {
    observed.acquireAll(List.of("b", "a"), DEFAULTS).close();
    locks.acquire("b", DEFAULTS.withLease(HOUR));
    var brief = DEFAULTS.withWait(Duration.ofSeconds(1));
    assertThatThrownBy(() -> observed.acquireAll(List.of("a", "b", "c"), brief))
        .isInstanceOf(NotGrantedException.class);
    assertThat(allEvents())
        .containsExactly("WAIT a", "WAIT b", "HOLD a", "HOLD b", "WAIT b failed");
  }

  @Test
  void hookThatThrowsIsLoggedAndBreaksNothing() throws Exception {
    var log = new Warnings();
    StileBuilder builder = Stile.builder(node.addresses()).retryFor(HOUR).logger(log);
    builder.onEvent(event -> {
      throw new AssertionError("broken");
    });
    try (Stile client = builder.connect()) {
      client.acquire("door").release();
    }
    assertThat(node.isHeld("door")).isFalse();
    assertThat(log.messages).filteredOn(text -> text.contains("hook failed")).hasSize(2);
  }

  @Test
  void clientTellsWhetherItIsConnected() {
    await().until(locks::isConnected);
    await().until(observed::isConnected);
    observed.close();
    assertThat(observed.isConnected()).isFalse();
    node.kill(0);
    await().until(() -> !locks.isConnected());
  }
}
