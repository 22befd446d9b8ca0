package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** {@link Stile#release} with a real server. */
class ReleaseByTokenTest extends WithServer {
  private static final String REASON = "released by its key and token";
  private static final LockOptions LONG = DEFAULTS.withLease(HOUR);

  @Test
  void lockOfAnotherClientIsReleasedOnce() throws Exception {
    try (Stile other = locks.newClient()) {
      StileLock lock = other.acquire("tür", LONG);
      locks.release("tür", lock.token());
      assertThat(locks.holder("tür")).isEmpty();
      assertThat(lock.isHeld()).isTrue();
      assertThatExceptionOfType(LeaseLostException.class)
          .isThrownBy(() -> locks.release("tür", lock.token()))
          .matches(e -> !e.mayHaveHappened());
      assertThatThrownBy(lock::release).isInstanceOf(LeaseLostException.class);
    }
  }

  @Test
  void ownLockIsLostAndOnlyItsPermitEnds() throws Exception {
    List<StileEvent> events = new CopyOnWriteArrayList<>();
    try (Stile client =
        Stile.builder(node.addresses()).retryFor(HOUR).onEvent(events::add).connect()) {
      StileLock first = client.acquire("pool", LONG.withShare(2));
      StileLock second = client.acquire("pool", LONG.withShare(2));
      var told = new CompletableFuture<Void>();
      first.onLost(() -> told.complete(null));
      client.release("pool", first.token());
      assertThat(first.isLost()).isTrue();
      told.get();
      await().until(() -> events.stream().anyMatch(e -> e.kind() == StileEvent.Kind.LOSS));
      assertThatThrownBy(first::close).hasMessageContaining(REASON);
      assertThat(client.holder("pool").orElseThrow().token()).isEqualTo(second.token());
      second.release();
    }
  }

  @Test
  void blockMayReleaseItsOwnLockAndIsInterruptedAtOnce() {
    var wasInterrupted = new AtomicBoolean();
    LockedRunnable<RuntimeException> work =
        lock -> {
          locks.release("door", lock.token());
          wasInterrupted.set(Thread.currentThread().isInterrupted());
        };
    assertThatThrownBy(() -> locks.runLocked("door", work))
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContaining(REASON);
    assertThatThrownBy(() -> locks.runOnce("door", Every.of(HOUR), work))
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContaining(REASON);
    assertThat(wasInterrupted).isTrue();
    assertThat(Thread.interrupted()).isFalse();
    assertThat(node.isHeld("door")).isFalse();
  }

  @Test
  void blockOfSeveralKeysEndsWithTheLossOfOne() throws Exception {
    var token = new CompletableFuture<Long>();
    LockGroup.Work<Void, RuntimeException> work =
        group -> {
          token.complete(group.locks().get("b").token());
          Thread.sleep(HOUR.toMillis());
          return null;
        };
    var block = Threads.start(() -> locks.callAllLocked(List.of("a", "b"), LONG, work));
    locks.release("b", token.get());
    assertThat(block.failure()).hasMessageContaining(REASON);
    awaitFree("a");
  }

  @Test
  void leaderStartsAnotherTerm() throws Exception {
    List<Long> terms = new CopyOnWriteArrayList<>();
    LockedRunnable<Exception> work =
        term -> {
          terms.add(term.token());
          Thread.sleep(HOUR.toMillis());
        };
    Threads.start(() -> {
      locks.lead("door", LONG, work);
      return null;
    });
    await().until(() -> terms.size() == 1);
    locks.release("door", terms.get(0));
    await().until(() -> terms.size() == 2);
  }

  @Test
  void resumedLockGivesUpItsClaim() throws Exception {
    StileLock lock = locks.resume("door", locks.acquire("door", LONG).detach(), LONG);
    locks.release("door", lock.token());
    assertThat(lock.isLost()).isTrue();
    assertThat(node.isHeld("door")).isFalse();
    awaitFree("door#resumed-" + lock.token());
  }

  @Test
  void closedClientStillReleases() throws Exception {
    long detached = locks.acquire("detached", LONG).detach();
    StileLock held = locks.acquire("held", LONG);
    locks.close();
    locks.release("held", held.token());
    await().until(() -> Faults.driverOf(locks).workers().isShutdown());
    locks.release("detached", detached);
    assertThat(List.of("held", "detached")).noneMatch(node::isHeld);
  }

  @Test
  void badInputSendsNothing() throws Exception {
    try (StileLock lock = locks.acquire("door", LONG)) {
      String twoRequests = "door " + lock.token() + "\nR door";
      for (String key : List.of("", "?", twoRequests)) {
        assertThatIllegalArgumentException().isThrownBy(() -> locks.release(key, lock.token()));
      }
      assertThatIllegalArgumentException().isThrownBy(() -> locks.release("door", 0));
      // A negative long is a token with all 64 bits.
      assertThatThrownBy(() -> locks.release("door", -1)).isInstanceOf(LeaseLostException.class);
      assertThat(node.isHeld("door")).isTrue();
    }
  }

  @Test
  void releaseNeedsNoPlaceUnderMaxHeld(@TempDir Path files) throws Exception {
    Path secret = Files.writeString(files.resolve("secret"), "open-sesame-open-sesame");
    Path accounts =
        Files.writeString(
            files.resolve("accounts"), "shop: {secret-file: secret, keys: [a/], max-held: 1}");
    try (var server = new TestServer("--accounts-file=" + accounts);
        Stile client =
            Stile.builder(server.addresses()).secretFile(secret).retryFor(HOUR).connect()) {
      long token = client.acquire("a/1", LONG).detach();
      assertThatThrownBy(() -> client.resume("a/1", token)).isInstanceOf(OverQuotaException.class);
      client.release("a/1", token);
      client.acquire("a/2").release();
    }
  }
}
