package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.AlreadyResumedException;
import io.github.stilelock.LeaseLostException;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A refused resume has sent no keep, or the lock says that it is lost: SPEC.md 13.22. */
class RefusedResumeTest {
  private static final Terms LONG = new Terms("door", Wire.NO_LIMIT, 600_000, 1, false, false);
  private static final Terms SHORT = new Terms("door", Wire.NO_LIMIT, 5000, 1, false, false);

  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);

  private Grant hold() {
    Acquire acquire = world.start(LONG);
    world.run(10);
    return acquire.result.join();
  }

  private Acquire claim(String key, long token) {
    var terms = new Terms(key, Wire.NO_LIMIT, 5000, 1, false, false);
    var claim = new Acquire(world.machine, Claim.terms(terms, token));
    Resume.startClaim(claim, key, Long.toString(token), world.now);
    world.run(10);
    return claim;
  }

  private Resume resume(long token, Acquire claim) {
    var resume = new Resume(world.machine, SHORT, Long.toString(token), claim.result.join());
    resume.start(world.now);
    world.run(10);
    return resume;
  }

  @Test
  void resumeOfAHeldLockSendsNothing() {
    Grant lock = hold();
    assertThat(World.failure(claim("door", lock.token()).result))
        .isInstanceOf(IllegalStateException.class)
        .hasMessageContaining("holds it already");
    assertThat(server.received("AKR")).hasSize(1);
    assertThat(lock.isLost(world.now)).isFalse();
    assertThat(claim("gate", lock.token()).result).isCompleted();
  }

  @Test
  void secondResumeSendsNothing() {
    assertThat(resume(7, claim("door", 7)).result).isCompleted();
    assertThat(World.failure(claim("door", 7).result)).isInstanceOf(AlreadyResumedException.class);
    assertThat(server.received("AKR")).hasSize(2);
  }

  @Test
  void lockThatIsGrantedAfterTheClaimGetsNoKeep() {
    Acquire claim = claim("door", 102);
    Grant lock = hold();
    assertThat(World.failure(resume(102, claim).result)).isInstanceOf(IllegalStateException.class);
    assertThat(server.received("KR")).containsExactly("R door#resumed-102 101");
    assertThat(lock.isLost(world.now)).isFalse();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void lockThatIsGrantedAfterTheKeepIsLost(boolean keepIsAnswered) {
    server.ignore("K");
    Resume resume = resume(102, claim("door", 102));
    Grant lock = hold();
    if (keepIsAnswered) {
      world.say(lock.connection(), "K door 102 5");
    } else {
      server.resetConnections();
    }
    world.run(10);
    assertThat(World.failure(resume.result)).isInstanceOf(IllegalStateException.class);
    assertThat(lock.lost().getNow("")).contains("may have changed its lease");
  }

  @ParameterizedTest
  @ValueSource(strings = {"detached", "released", "lost"})
  void lockThatHasEndedHereIsResumed(String end) {
    Grant lock = hold();
    switch (end) {
      case "detached" -> lock.detach(new CompletableFuture<>(), world.now);
      case "released" -> world.release(lock);
      default -> lock.lose("it was held for its maxHold");
    }
    assertThat(resume(101, claim("door", 101)).result).isCompleted();
    assertThat(server.received("K")).containsExactly("K door 101 5");
  }

  @Test
  void releaseOfALostLockSparesTheResumedOne() {
    Grant lost = hold();
    lost.lose("it was held for its maxHold");
    Grant resumed = resume(101, claim("door", 101)).result.join();
    Delivery release = lost.newRelease();
    Release.start(lost, release, world.now);
    world.run(10);
    assertThat(World.failure(release.result)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("R")).isEmpty();
    assertThat(resumed.isHeld(world.now)).isTrue();
  }
}
