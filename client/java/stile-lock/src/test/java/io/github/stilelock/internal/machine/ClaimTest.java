package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.UndeliveredException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** The claim of a resumed lock, in virtual time: SPEC.md 13.22. */
class ClaimTest {
  private static final String CLAIM = "door#resumed-7";
  private static final String CLAIM_RECORD = "F " + CLAIM + " 101 60 =released";
  private static final String CLAIM_RELEASED = "R " + CLAIM + " 101";

  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);

  private Resume startResume(boolean renews) {
    var terms = new Terms("door", Wire.NO_LIMIT, 30_000, 1, renews, false);
    Acquire claim = world.start(Claim.terms(terms, 7));
    world.run(10);
    var resume = new Resume(world.machine, terms, "7", claim.result.join());
    resume.start(world.now);
    world.run(10);
    return resume;
  }

  private Grant resume() {
    return startResume(true).result.join();
  }

  /** Answers the keeps of one key with an error, or not at all. */
  private void failKeeps(String key, boolean answered) {
    server.on(
        "K",
        (connection, line) -> {
          if (!line.startsWith("K " + key + " ")) {
            world.say(connection, line);
          } else if (answered) {
            world.say(connection, "E K " + key + " not-held");
          }
        });
  }

  @Test
  void claimIsRenewedAndReleasedAfterTheAnswerForTheLock() {
    Grant lock = resume();
    assertThat(server.received("AK")).containsExactly("A " + CLAIM + " 1 30 n1", "K door 7 30");
    world.run(100_000);
    assertThat(lock.remaining(world.now)).isGreaterThan(19 * SECOND);
    server.ignore("R");
    world.release(lock);
    world.run(500);
    assertThat(server.received("FR")).containsExactly(CLAIM_RECORD, "R door 7");
    world.say(lock.connection(), "R door 7");
    world.run(10);
    assertThat(server.received("R")).containsExactly("R door 7", CLAIM_RELEASED);
  }

  @Test
  void releaseWithoutAnAnswerLeavesTheClaimToItsLease() {
    Grant lock = resume();
    server.answer("R", "E R door no-active");
    world.release(lock);
    world.run(60_000);
    assertThat(server.received("KR")).noneMatch(line -> line.contains(CLAIM));
  }

  @Test
  void failedResumeReleasesTheClaim() {
    failKeeps("door", true);
    assertThat(World.failure(startResume(true).result)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("R")).containsExactly(CLAIM_RELEASED);
    assertThat(world.machine.grants).isEmpty();
  }

  @Test
  void abandonedResumeReleasesOnlyTheClaim() {
    startResume(true).abandon(world.now);
    world.run(60_000);
    assertThat(server.received("KR")).containsExactly("K door 7 30", CLAIM_RELEASED);
  }

  @Test
  void detachReleasesOnlyTheClaim() {
    resume().detach(new CompletableFuture<>(), world.now);
    world.run(60_000);
    assertThat(server.received("KR")).containsExactly("K door 7 30", CLAIM_RELEASED);
  }

  @Test
  void closingWaitsForTheReleaseOfTheClaim() {
    Grant lock = resume();
    world.machine.close(world.now);
    assertThat(world.machine.isDrained()).isFalse();
    world.release(lock);
    world.run(10);
    assertThat(world.machine.isDrained()).isTrue();
    assertThat(server.received("R")).containsExactly(CLAIM_RELEASED);
  }

  @Test
  void lostClaimLosesTheLockAndEndsItsRequests() {
    Grant lock = resume();
    failKeeps(CLAIM, true);
    world.run(10_100);
    assertThat(lock.lost().getNow("")).contains("\"door\"", "another caller");
    int sent = server.received("KR").size();
    var release = world.release(lock);
    world.run(60_000);
    assertThat(World.failure(release)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("KR")).hasSize(sent);
  }

  @Test
  void resumeSendsNoKeepAfterStallingBeyondItsClaim() {
    server.answer("K", "E K door no-active");
    Resume resume = startResume(true);
    world.run(1000);
    int sent = server.received("K").size();
    world.now += 30 * SECOND;
    world.run(10_000);
    assertThat(World.failure(resume.result)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("K")).hasSize(sent);
  }

  @Test
  void closingDoesNotWaitForLockWhoseClaimHasEnded() {
    Grant lock = resume();
    world.now += 31 * SECOND;
    world.release(lock);
    world.machine.close(world.now);
    world.run(10);
    assertThat(world.machine.isDrained()).isTrue();
    assertThat(server.received("R")).isEmpty();
  }

  @Test
  void claimIsAskedForFiveSecondsOrForLongerIfTheUserSaysSo() {
    assertThat(Claim.askFor(null)).isEqualTo(5 * SECOND);
    assertThat(Claim.askFor(Duration.ofSeconds(1))).isEqualTo(5 * SECOND);
    assertThat(Claim.askFor(Duration.ofSeconds(60))).isEqualTo(60 * SECOND);
  }

  @Test
  void leaseOfTheClaimCounts() {
    Grant lock = resume();
    failKeeps(CLAIM, false);
    world.run(25_000);
    assertThat(lock.remaining(world.now)).isBetween(4 * SECOND, 5 * SECOND);
    assertThat(lock.isLost(world.now + 5 * SECOND)).isTrue();
    world.run(5000);
    assertThat(lock.lost()).isDone();
  }

  @Test
  void lostLockLeavesTheClaimToItsLease() {
    Grant lock = startResume(false).result.join();
    world.run(30_000);
    assertThat(lock.lost()).isDone();
    assertThat(server.received("K")).contains("K " + CLAIM + " 101 30");
    int sent = server.received("KR").size();
    world.run(60_000);
    assertThat(server.received("KR")).hasSize(sent);
    assertThat(world.machine.grants).isEmpty();
  }

  @Test
  void releaseSendsNothingForTheLockIfTheClaimIsNotHeld() {
    Grant lock = resume();
    server.answer("F", "E F " + CLAIM + " not-held");
    var release = world.release(lock);
    world.run(60_000);
    assertThat(World.failure(release)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("FR")).containsExactly(CLAIM_RECORD);
  }

  @Test
  void copiesOfTheRecordAreNoCopiesOfTheRelease() {
    Grant lock = resume();
    server.ignore("F");
    var release = world.release(lock);
    world.run(10);
    server.recover();
    server.on(
        "R",
        (connection, line) -> world.say(connection, "E R " + line.split(" ")[1] + " not-held"));
    lock.connection().fail("connection reset", world.now);
    world.run(300);
    assertThat(World.failure(release)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("FR"))
        .containsExactly(CLAIM_RECORD, CLAIM_RECORD, "R door 7", CLAIM_RELEASED);
  }

  @Test
  void recordOfTheClaimIsOwedLikeARelease() {
    Grant lock = resume();
    server.answer("F", "E F " + CLAIM + " no-active");
    var release = world.release(lock);
    world.run(5010);
    assertThat(World.failure(release)).isInstanceOf(UndeliveredException.class);
    assertThat(server.received("R")).isEmpty();
    server.recover();
    world.run(3000);
    assertThat(server.received("FR")).endsWith(CLAIM_RECORD, "R door 7", CLAIM_RELEASED);
  }

  @Test
  void releaseLeavesTheRecordOutWhereTheServerLacksValues() {
    Grant lock = resume();
    server.answer("F", "E F " + CLAIM + " unknown-op");
    var release = world.release(lock);
    world.run(10);
    assertThat(release).isCompleted();
    assertThat(server.received("FR")).containsExactly(CLAIM_RECORD, "R door 7", CLAIM_RELEASED);
  }

  @Test
  void fastReleaseWaitsForAResumedLock() {
    Grant lock = resume();
    server.ignore("R");
    var blockEnd = new CompletableFuture<Void>();
    Release.fast(lock, lock.newRelease(), blockEnd, world.now);
    world.run(500);
    assertThat(blockEnd).isNotDone();
  }

  @Test
  void closingGetsAllStepsOfTheReleaseThrough() {
    world.release(resume());
    world.machine.close(world.now);
    world.run(5);
    assertThat(world.machine.isDrained()).isFalse();
    world.run(5);
    assertThat(world.machine.isDrained()).isTrue();
    assertThat(server.received("FR")).containsExactly(CLAIM_RECORD, "R door 7", CLAIM_RELEASED);
  }

  @Test
  void nextAcquireOfTheKeyFollowsTheReleaseOfTheLock() {
    world.release(resume());
    world.start(new Terms("door", Wire.NO_QUEUE, 30_000, 1, true, false));
    world.run(10);
    assertThat(server.received("AR")).containsSubsequence("R door 7", "A door -1 30 n2");
  }
}
