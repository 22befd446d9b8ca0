package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class LockViewTest extends WithServer {
  private final LockView view = locks.asLock("door");

  @Test
  void isReentrantAcrossViews() throws Exception {
    assertThat(view.tryLock(Long.MAX_VALUE, TimeUnit.DAYS)).isTrue();
    locks.asLock("door").lockInterruptibly();
    view.unlock();
    assertThat(node.isHeld("door")).isTrue();
    view.unlock();
    awaitFree("door");
    assertThatThrownBy(view::unlock).isInstanceOf(IllegalMonitorStateException.class);
  }

  @Test
  void belongsToOneThread() throws Exception {
    view.lock();
    assertThat(Threads.start(() -> served(view::tryLock)).get()).isFalse();
    assertThat(Threads.start(() -> served(() -> view.tryLock(-1, TimeUnit.SECONDS))).get())
        .isFalse();
    assertThat(Threads.start(view::current).failure())
        .isInstanceOf(IllegalMonitorStateException.class);
  }

  @Test
  void lockIgnoresAndKeepsAnInterrupt() {
    Thread.currentThread().interrupt();
    view.lock();
    assertThat(Thread.interrupted()).isTrue();
    assertThat(view.current().isHeld()).isTrue();
  }

  @Test
  void readerCannotReenterAsAWriter() {
    locks.asLock("door", DEFAULTS.shared()).lock();
    assertThatThrownBy(view::lock).isInstanceOf(IllegalStateException.class);
  }

  @Test
  void lostLockCannotBeReentered() throws Exception {
    view.lock();
    lose(view.current());
    assertThatThrownBy(view::lock).isInstanceOf(LeaseLostException.class);
    assertThatThrownBy(view::unlock).isInstanceOf(LeaseLostException.class);
    view.lock();
    assertThat(view.current().isHeld()).isTrue();
  }

  @Test
  void lockOfADeadThreadRunsOut() throws Exception {
    LockView brief = locks.asLock("door", DEFAULTS.withLease(Duration.ofSeconds(1)));
    StileLock reachable =
        Threads.start(
                () -> {
                  brief.lock();
                  return brief.current();
                })
            .get();
    awaitFree("door");
    assertThat(reachable.isHeld()).isFalse();
  }

  @Test
  void viewsOfOneLockAreEqual() {
    assertThat(locks.asLock("door", DEFAULTS.withLease(HOUR)))
        .isEqualTo(view)
        .hasSameHashCodeAs(view)
        .isNotEqualTo(locks.asLock("gate"))
        .isNotEqualTo(locks.asLock("door", DEFAULTS.shared()));
  }
}
