package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class FastReleaseTest extends WithServer {
  private final Warnings log = new Warnings();
  private final List<StileEvent> losses = new CopyOnWriteArrayList<>();

  @AutoClose
  final Stile fast =
      Stile.builder(node.addresses())
          .retryFor(HOUR)
          .fastRelease(true)
          .logger(log)
          .onEvent(event -> {
            if (event.kind() == StileEvent.Kind.LOSS) {
              losses.add(event);
            }
          })
          .connect();

  @Test
  void ownImmediateTryIsNeverRefused() throws Exception {
    var once = DEFAULTS.withWait(Duration.ZERO);
    for (int i = 0; i < 500; i++) {
      String key = "door" + i;
      try {
        fast.runLocked(key, lock -> {});
        fast.runLocked(key, once, lock -> {});
        fast.callAllLocked(List.of(key, key + "b"), once, group -> null);
        fast.callAllLocked(List.of(key, key + "b"), once, group -> null);
      } catch (NotGrantedException e) {
        assertThat(e.isUnserved()).as("only a busy machine may fail a try: %s", e).isTrue();
      }
    }
  }

  /** A release is fast only within a second of its grant, so a slow break gets a new grant. */
  private <T> T freshlyBroken(String key, Callable<T> acquire, Consumer<T> discard)
      throws Exception {
    while (true) {
      long start = System.nanoTime();
      T held = acquire.call();
      node.breakLock(key);
      if (Duration.ofNanos(System.nanoTime() - start).toMillis() < 500) {
        return held;
      }
      discard.accept(held);
    }
  }

  @Test
  void lossThatOnlyTheAnswerTellsIsLoggedAndReported() throws Exception {
    var options = DEFAULTS.withLease(HOUR);
    freshlyBroken("a", () -> fast.acquire("a", options), StileLock::detach).close();
    freshlyBroken(
            "c",
            () -> fast.acquireAll(List.of("b", "c"), options),
            group -> {
              group.locks().get("c").detach();
              group.close();
            })
        .close();
    await().until(() -> losses.size() == 2 && log.messages.size() == 2);
    assertThat(losses).map(StileEvent::key).containsExactlyInAnyOrder("a", "c");
    assertThat(log.messages).allMatch(text -> text.contains("no longer held"));
    awaitFree("b");
  }

  @Test
  void knownLossesAndExplicitReleasesStillThrow() throws Exception {
    StileLock known = fast.acquire("a");
    lose(known);
    assertThatThrownBy(known::close).isInstanceOf(LeaseLostException.class);
    StileLock explicit = fast.acquire("b");
    node.breakLock("b");
    assertThatThrownBy(explicit::release).isInstanceOf(LeaseLostException.class);
    LockView view = fast.asLock("c");
    view.lock();
    node.breakLock("c");
    assertThatThrownBy(view::unlock).isInstanceOf(LeaseLostException.class);
  }

  @Test
  void opposedCallsForSeveralKeysExcludeEachOther() throws Exception {
    var counts = new int[3];
    var tasks = new CopyOnWriteArrayList<Threads.Task<Void>>();
    for (int i = 0; i < 6; i++) {
      Stile client = i < 3 ? fast : locks;
      int a = i % 3;
      int b = (i + 1) % 3;
      tasks.add(
          Threads.start(() -> {
            for (int round = 0; round < 50; round++) {
              client.callAllLocked(
                  List.of("k" + a, "k" + b), DEFAULTS, group -> counts[a]++ + counts[b]++);
            }
            return null;
          }));
    }
    for (Threads.Task<Void> task : tasks) {
      task.get();
    }
    assertThat(counts).containsOnly(200);
  }
}
