package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Holders, watches, and several keys. */
class ValuesTest extends WithServer {
  @Test
  void holderHasItsValueUnchanged() throws Exception {
    assertThat(locks.holder("door")).isEmpty();
    var bytes = new byte[255];
    for (int i = 0; i < bytes.length; i++) {
      bytes[i] = (byte) i;
    }
    StileLock first = locks.acquire("door", DEFAULTS.shared().withValue(bytes).withLease(HOUR));
    StileLock second = locks.acquire("door", DEFAULTS.withValue("{\"tür\": 1}").shared());
    Holder holder = locks.holder("door").orElseThrow();
    assertThat(holder.valueBytes()).isEqualTo(bytes);
    assertThat(holder.token()).isEqualTo(first.token());
    assertThat(holder.holders()).isEqualTo(2);
    assertThat(holder.expiresIn()).isBetween(HOUR.minusMinutes(5), HOUR);
    first.release();
    assertThat(locks.holder("door").orElseThrow().value()).isEqualTo("{\"tür\": 1}");
    second.release();
    assertThatThrownBy(() -> DEFAULTS.withValue("é".repeat(128))).hasMessageContaining("256 bytes");
  }

  @Test
  void watchFollowsTheLeaderUntilTheClientCloses() throws Exception {
    Watch watch = locks.watch("boss");
    assertThat(watch.next()).isEmpty();
    var change = Threads.start(watch::next).waiting();
    Threads.start(() -> {
      locks.lead("boss", DEFAULTS.withValue("here"), term -> Thread.sleep(HOUR.toMillis()));
      return null;
    });
    assertThat(change.get().orElseThrow().value()).isEqualTo("here");
    var last = Threads.start(watch::next).waiting();
    locks.close();
    assertThat(last.failure()).isInstanceOf(ClientClosedException.class);
  }

  @Test
  void severalKeysHaveOneOrderAndOneRelease() throws Exception {
    List<String> keys = List.of("😀", "b", "ﬀ", "b");
    LockGroup group = locks.callAllLocked(keys, DEFAULTS, held -> held);
    assertThat(group.locks().keySet()).containsExactly("b", "ﬀ", "😀");
    assertThat(group.locks().values().stream().map(StileLock::token).toList()).isSorted();
    assertThat(group.isHeld()).isFalse();
    keys.forEach(this::awaitFree);
    assertThatThrownBy(() -> locks.acquireAll(List.of(), DEFAULTS)).hasMessageContaining("1 to");
    assertThatThrownBy(() -> locks.acquireAll(List.of("a", "b c"), DEFAULTS))
        .hasMessageContaining("invalid key");
    assertThat(node.isHeld("a")).isFalse();
  }

  @Test
  void severalKeysAreAllOrNone() throws Exception {
    StileLock blocker = locks.acquire("b");
    assertThatThrownBy(
            () -> locks.acquireAll(List.of("a", "b"), DEFAULTS.withWait(Duration.ofMillis(300))))
        .isInstanceOf(NotGrantedException.class);
    awaitFree("a");

    Watch watch = locks.watch("a");
    watch.next();
    var options = DEFAULTS.withLease(Duration.ofSeconds(3)).withoutRenewal();
    var call = Threads.start(() -> locks.acquireAll(List.of("a", "b"), options));
    assertThat(watch.next()).isPresent();
    node.breakLock("a");
    assertThat(call.failure()).isInstanceOf(LeaseLostException.class);
    blocker.release();
    awaitFree("b");
  }

  @Test
  void lossOfOneKeyInterruptsTheWork() {
    LockGroup.Work<Void, Exception> work =
        group -> {
          lose(group.locks().get("a"));
          Thread.sleep(HOUR.toMillis());
          return null;
        };
    assertThatThrownBy(() -> locks.callAllLocked(List.of("a", "b"), DEFAULTS, work))
        .isInstanceOf(LeaseLostException.class);
    awaitFree("b");
  }
}
