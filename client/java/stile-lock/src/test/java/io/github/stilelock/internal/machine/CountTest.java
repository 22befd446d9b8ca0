package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NotGrantedException;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Until when the client counts on a lock, in virtual time: SPEC.md 13.6, 13.10, 13.11 and 13.18.
 */
class CountTest {
  private static final long HOUR = 3_600_000;

  /** The client has a single address, and so two connections. */
  private final World world = new World(1);

  private final World.Server server = world.servers.get(0);

  private Acquire acquire(long waitMillis, boolean renews) {
    Acquire acquire = world.start(new Terms("door", waitMillis, 100_000, 1, renews, false));
    world.run(10);
    return acquire;
  }

  private Grant hold(boolean renews) {
    return acquire(Wire.NO_LIMIT, renews).result.getNow(null);
  }

  private Keep keep(Grant grant, long millis) {
    var keep = new Keep(world.machine, grant, millis, Keep.Purpose.MANUAL);
    grant.keep(keep, world.now);
    world.run(10);
    return keep;
  }

  /** Allows for a few trips over the network. */
  private void assertLeft(Grant grant, long millis) {
    assertThat(grant.remaining(world.now) / MILLISECOND).isBetween(millis - 30, millis);
  }

  /** A late keep for less would undercut a caller that resumes the lock: SPEC.md 13.22. */
  @Test
  void renewalAsksForTheWholeLeaseAfterAGrantWithLessLeft() {
    server.answer("A", "A door 7 80");
    hold(true);
    world.run(30_000);
    assertThat(server.received("K")).containsExactly("K door 7 100");
  }

  @Test
  void countIs99PercentOfTheLease() {
    Grant grant = hold(true);
    assertLeft(grant, 99_000);
    assertThat(grant.leaseMillis()).isEqualTo(100_000);
    keep(grant, 200_000);
    assertLeft(grant, 198_000);
  }

  /** SPEC.md 13.33. */
  @Test
  void lateGrantIsNoShortenedLease() {
    server.on(
        "A", (connection, line) -> world.later(800, () -> world.say(connection, "A door 7 9.2")));
    Acquire acquire = world.start(new Terms("door", Wire.NO_LIMIT, 10_000, 1, false, false));
    world.run(900);
    assertThat(acquire.result).isCompleted();
    assertThat(acquire.result.join().takeWarning()).isNull();
    assertThat(world.machine.effects.logs)
        .noneMatch(entry -> entry.message().contains("shortened"));
  }

  @Test
  void shorterKeepLowersTheCountWhenItIsSent() {
    Grant grant = hold(true);
    server.ignore("K");
    keep(grant, 10_000);
    assertLeft(grant, 9900);
  }

  @Test
  void lateAnswerToAnEarlierKeepChangesNothing() {
    Grant grant = hold(true);
    Conn silent = grant.connection();
    world.lagMillis = connection -> connection == silent ? HOUR : 0;
    Keep earlier = keep(grant, HOUR);
    world.run(1300);
    assertThat(earlier.result).isCompleted();
    server.ignore("K");
    Keep later = keep(grant, 9000);
    world.say(silent, "K door 101 3600");
    world.run(10);
    assertThat(later.result).isNotDone();
    assertLeft(grant, 8910);
  }

  @Test
  void detachOfALostLockFailsAndSendsNothing() {
    Grant grant = hold(false);
    world.run(99_000);
    var detached = new CompletableFuture<Void>();
    grant.detach(detached, world.now);
    world.run(HOUR);
    assertThat(World.failure(detached)).isInstanceOf(LeaseLostException.class);
    assertThat(server.received("KR")).isEmpty();
  }

  /** Loses the connection of the next keep, and serves all later requests. */
  private void loseNextKeep() {
    server.on(
        "K",
        (connection, line) -> {
          server.recover();
          server.answer("A", "A door 7 100");
          connection.fail("connection reset", world.now);
        });
  }

  @Test
  void lostConfirmingKeepCapsLaterCounts() {
    server.answer("A", "A door 7 0");
    loseNextKeep();
    Grant grant = hold(true);
    keep(grant, HOUR);
    assertLeft(grant, 99_000);
  }

  @Test
  void lostKeepOfResumeCapsLaterCounts() {
    var terms = new Terms("door", Wire.NO_LIMIT, 100_000, 1, true, false);
    Acquire claim = world.start(Claim.terms(terms, 7));
    world.run(10);
    loseNextKeep();
    var resume = new Resume(world.machine, terms, "7", claim.result.getNow(null));
    resume.start(world.now);
    world.run(10);
    Grant grant = resume.result.getNow(null);
    keep(grant, HOUR);
    assertThat(grant.leaseEnd() - world.now).isLessThan(99_000 * MILLISECOND);
    assertLeft(grant, 99_000);
  }

  @ParameterizedTest
  @CsvSource({"1000, true", "-1, false"})
  void timeoutAfterALostRequestCancelsTheNonceUnlessItIsATry(long waitMillis, boolean cancels) {
    server.on(
        "A",
        (connection, line) -> {
          server.answer("A", "T door");
          connection.fail("connection reset", world.now);
        });
    var error = (NotGrantedException) World.failure(acquire(waitMillis, true).result);
    assertThat(error.isUnserved()).isFalse();
    assertThat(error.mayHaveHappened()).isEqualTo(cancels);
    assertThat(server.received("C")).hasSize(cancels ? 1 : 0);
  }

  @Test
  void nonceOfAReleasedGrantIsNotAskedWithAgain() {
    Conn silent = server.connections.get(0);
    Conn other = server.connections.get(1);
    world.lagMillis = connection -> connection == silent ? HOUR : 0;
    server.answer("A", "A door 1 0");
    server.ignore("K");
    Acquire acquire = acquire(Wire.NO_LIMIT, true);
    world.run(1300);
    assertThat(server.received("AK")).containsExactly("A door 0 100 n1", "K door 1 100");
    world.lagMillis = connection -> 0;
    server.ignore("R");
    server.answer("A", "A door 3 100");
    world.say(silent, "A door 2 100");
    world.run(10);
    assertThat(server.received("R")).containsExactly("R door 2");
    other.fail("connection reset", world.now);
    world.run(10);
    assertThat(server.received("A")).containsExactly("A door 0 100 n1", "A door 0 100 n2");
    assertThat(acquire.result.getNow(null).token()).isEqualTo(3);
  }

  /** Resets both connections, and returns when the client has asked for the holder or renewed. */
  private void reconnect() {
    int sent = server.received("WK").size();
    server.resetConnections();
    for (int i = 0; i < 4000 && server.received("WK").size() == sent; i++) {
      world.run(1);
    }
    world.run(10);
  }

  @ParameterizedTest
  @CsvSource({
    "W door 101 3600 1, true",
    "W door 100 5 2, true",
    "W door 100 3600 1, false",
    "W door 102 3600 2, false",
    "E W door not-held, false"
  })
  void checkAsksForTheHolderAndNeverRaisesTheCount(String answer, boolean held) {
    Grant grant = hold(false);
    long count = grant.leaseEnd();
    server.answer("W", answer);
    reconnect();
    assertThat(server.received("WK")).containsExactly("W door");
    assertThat(grant.lost().isDone()).isNotEqualTo(held);
    assertThat(grant.leaseEnd()).isEqualTo(count);
  }

  @Test
  void checkLowersTheCountButCapsNothing() {
    Grant grant = hold(false);
    server.ignore("W");
    reconnect();
    server.answer("W", "W door 101 10 1");
    reconnect();
    assertLeft(grant, 9900);
    keep(grant, HOUR);
    assertLeft(grant, 3_564_000);
  }

  @ParameterizedTest
  @CsvSource({"keep, K", "'keep,value', WK"})
  void checkIsAKeepWhereTheServerLacksValues(String profiles, String ops) {
    Grant grant = hold(false);
    long count = grant.leaseEnd();
    server.answer("H", "H 1 " + server.address + " " + profiles);
    server.answer("W", "E W door unknown-op");
    reconnect();
    assertThat(server.received("WK"))
        .map(line -> line.substring(0, 1))
        .containsExactly(ops.split(""));
    assertThat(grant.lost()).isNotDone();
    assertThat(grant.leaseEnd()).isLessThan(count);
    assertThat(server.received("K").get(0)).matches("K door 101 9[56](\\.\\d+)?");
  }

  @ParameterizedTest
  @CsvSource({"true", "false"})
  void secondConnectionAloneBringsTheCheck(boolean lostBeforeTheGrant) {
    if (lostBeforeTheGrant) {
      server.connections.get(1).fail("connection reset", world.now);
    }
    Grant grant = hold(false);
    server.resetConnections();
    world.machine.pool.endpoints.get(1).demand(world.now);
    world.run(10);
    assertThat(server.connections).hasSize(1);
    assertThat(grant.lost()).isDone();
  }
}
