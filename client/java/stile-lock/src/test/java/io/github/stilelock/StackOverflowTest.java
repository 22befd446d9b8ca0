package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

/** A caller's stack overflow fails that call alone: SPEC.md 13.34. */
class StackOverflowTest extends WithServer {
  private static final LockOptions LONG = DEFAULTS.withLease(HOUR);
  private static final long STACK_BYTES = 256 << 10;

  private interface Call {
    void run() throws Exception;
  }

  /** Makes a call on a full stack, and again with one frame less until it succeeds. */
  private static final class Deepest {
    private final Call call;
    private int overflows;

    Deepest(Call call) {
      this.call = call;
    }

    void descend() throws Exception {
      try {
        descend();
      } catch (StackOverflowError full) {
        overflows++;
        call.run();
      }
    }
  }

  private static void onASmallStack(Call call) throws Exception {
    var task =
        new FutureTask<>(() -> {
          call.run();
          return null;
        });
    new Thread(null, task, "request", STACK_BYTES).start();
    task.get();
  }

  private static void atEachDepth(Call call) throws Exception {
    var deepest = new Deepest(call);
    onASmallStack(deepest::descend);
    assertThat(deepest.overflows).isGreaterThan(1);
  }

  /** Each key is free afterwards, so no failed call has taken a lock, or has given one up. */
  private void makeEachCall(Caller caller) throws Exception {
    caller.make(() -> locks.runLocked("block", LONG, lock -> {}));
    caller.make(() -> locks.callAllLocked(List.of("a", "b"), LONG, group -> null));
    caller.make(() -> locks.acquireAsync("async", LONG).join().releaseAsync().join());
    caller.make(() -> locks.runOnce("once", Every.of(Duration.ofSeconds(1)), lock -> {}));
    caller.make(() -> locks.holder("block"));
    StileLock kept = locks.acquire("kept", LONG);
    caller.make(() -> kept.keep(HOUR));
    caller.make(kept::release);
    caller.make(locks.acquire("closed", LONG)::close);
    caller.make(locks.acquireAll(List.of("c", "d"), LONG)::close);
    StileLock delayed = locks.acquire("delayed", LONG);
    caller.make(() -> delayed.releaseAfter(Duration.ofMillis(1)));
    StileLock passed = locks.acquire("passed", LONG);
    caller.make(passed::detach);
    caller.make(() -> locks.resume("passed", passed.token(), LONG).close());
    StileLock own = locks.acquire("own", LONG);
    caller.make(() -> locks.release("own", own.token()));
    for (String key : "block a b async kept closed c d delayed passed own".split(" ", -1)) {
      awaitFree(key);
    }
  }

  private interface Caller {
    void make(Call call) throws Exception;
  }

  @Test
  void overflowFailsOnlyItsCall() throws Exception {
    try (StileLock other = locks.acquire("other", LONG)) {
      makeEachCall(Call::run); // A class whose initializer overflows is lost for the whole JVM.
      // Only a second call of runOnce loads the classes that parse a record.
      locks.runOnce("recorded", Every.of(HOUR), lock -> {});
      locks.runOnce("recorded", Every.of(HOUR), lock -> {});
      makeEachCall(StackOverflowTest::atEachDepth);
      assertThat(other.isHeld()).isTrue();
    }
  }

  @Test
  void recursionThatLocksEachLevelLeavesNoLock() throws Exception {
    List<String> keys = new ArrayList<>();
    try (StileLock other = locks.acquire("other", LONG)) {
      assertThatThrownBy(() -> onASmallStack(() -> lockEachLevel(keys)))
          .hasCauseInstanceOf(StackOverflowError.class);
      assertThat(other.isHeld()).isTrue();
    }
    for (String key : keys.subList(keys.size() - 10, keys.size())) {
      awaitFree(key);
    }
  }

  private void lockEachLevel(List<String> keys) throws InterruptedException {
    String key = String.valueOf(keys.size());
    keys.add(key);
    locks.runLocked(key, LONG, lock -> lockEachLevel(keys));
  }
}
