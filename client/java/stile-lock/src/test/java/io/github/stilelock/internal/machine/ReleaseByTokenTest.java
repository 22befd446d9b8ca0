package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.UndeliveredException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The release by key and token, in virtual time: SPEC.md 13.12. */
class ReleaseByTokenTest {
  private static final Terms TERMS = new Terms("door", Wire.NO_LIMIT, 30_000, 1, true, false);

  private final World world = new World(2);
  private final World.Server first = world.servers.get(0);
  private final World.Server second = world.servers.get(1);

  private Grant hold(Terms terms) {
    Acquire acquire = world.start(terms);
    world.run(10);
    return acquire.result.join();
  }

  private CompletableFuture<Void> release(String key, String token) {
    Delivery release = Delivery.ofToken(world.machine, key, token);
    var own = new CompletableFuture<Grant>();
    Release.byToken(release, own, world.now);
    world.run(10);
    if (own.join() != null) {
      Release.afterTelling(own.join(), world.now);
    }
    world.run(10);
    return release.result;
  }

  private List<String> received(String ops) {
    return world.servers.stream().flatMap(server -> server.received(ops).stream()).toList();
  }

  @Test
  void foreignLockCostsOneRequest() {
    assertThat(release("door", "18446744073709551615")).isCompleted();
    assertThat(received("AKFCRW")).containsExactly("R door 18446744073709551615");
  }

  @Test
  void holderIsToldBeforeTheReleaseAndRenewsNoMore() {
    Grant lock = hold(TERMS);
    CompletableFuture<List<String>> sentAtLoss = lock.lost().thenApply(loss -> received("R"));
    assertThat(release("door", lock.token)).isCompleted();
    assertThat(sentAtLoss.join()).isEmpty();
    assertThat(world.machine.hasOutstandingLock()).isFalse();
    CompletableFuture<Void> ofHolder = world.release(lock);
    world.run(60_000);
    assertThat(World.failure(ofHolder)).hasMessageContaining("released by its key and token");
    assertThat(received("KR")).containsExactly("R door 101");
  }

  @Test
  void holderThatEndsFirstSendsTheOnlyRelease() {
    Grant lock = hold(TERMS);
    Delivery release = Delivery.ofToken(world.machine, "door", lock.token);
    Release.byToken(release, new CompletableFuture<>(), world.now);
    world.run(100);
    assertThat(received("R")).isEmpty();
    assertThat(world.machine.hasOutstandingLock()).isTrue();
    world.release(lock);
    world.start(TERMS);
    Release.afterTelling(lock, world.now);
    world.run(100);
    assertThat(release.result).isCompleted();
    assertThat(first.received("AR"))
        .containsExactly("A door 0 30 n1", "R door 101", "A door 0 30 n2");
  }

  @Test
  void sameTokenOfAnotherKeyIsForeign() {
    Grant lock = hold(TERMS);
    release("gate", lock.token);
    assertThat(lock.isLost(world.now)).isFalse();
  }

  @Test
  void resumedLockIsReleasedInThreeSteps() {
    var resume = new Resume(world.machine, TERMS, "7", hold(Claim.terms(TERMS, 7)));
    second.crash();
    resume.start(world.now);
    world.run(10);
    assertThat(release("door", "7")).isCompleted();
    assertThat(resume.result.join().lost()).isCompleted();
    assertThat(received("FR"))
        .containsExactly("F door#resumed-7 101 60 =released", "R door 7", "R door#resumed-7 101");
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void notHeldAfterALostCopySucceedsOnlyForAnOwnLock(boolean isOwn) {
    String token = isOwn ? hold(TERMS).token : "7";
    first.on("R", (connection, line) -> first.crash());
    second.answer("R", "E R door not-held");
    CompletableFuture<Void> result = release("door", token);
    world.run(1000);
    if (isOwn) {
      assertThat(result).isCompleted();
    } else {
      assertThat(World.failure(result))
          .isInstanceOfSatisfying(
              LeaseLostException.class, e -> assertThat(e.mayHaveHappened()).isTrue());
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void undeliveredReleaseIsOwedOnlyForAnOwnLock(boolean isOwn) {
    String token = isOwn ? hold(TERMS).token : "7";
    world.servers.forEach(World.Server::crash);
    CompletableFuture<Void> result = release("door", token);
    world.run(5100);
    assertThat(World.failure(result)).isInstanceOf(UndeliveredException.class);
    first.recover();
    world.run(10_000);
    assertThat(received("R")).hasSize(isOwn ? 1 : 0);
  }
}
