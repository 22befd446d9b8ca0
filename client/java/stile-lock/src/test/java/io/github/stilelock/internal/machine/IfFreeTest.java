package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.World.failure;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import java.util.List;
import org.junit.jupiter.api.Test;

/** A block that is skipped waits for a node, and never for its key: SPEC.md 13.7. */
class IfFreeTest {
  private static final Terms WAITING = new Terms("door", Wire.NO_LIMIT, 30_000, 1, true, false);

  private final World world = new World(1);
  private final World.Server server = world.servers.get(0);
  private final ModelServer model = new ModelServer(world, "door");

  private void serve() {
    server.on("ACRK", model::receive);
  }

  private Acquire ifFree() {
    return world.start(WAITING.ifFree());
  }

  private static void assertSkipped(Acquire call) {
    assertThat(failure(call.result))
        .isInstanceOfSatisfying(
            NotGrantedException.class, error -> assertThat(error.isUnserved()).isFalse());
  }

  @Test
  void freeKeyIsGrantedAfterAFailover() {
    server.answer("A", "E A door no-active");
    Acquire call = ifFree();
    world.run(5000);
    assertThat(call.result).isNotDone();
    serve();
    world.run(300);
    assertThat(call.result).isCompleted();
    assertThat(server.received("AC")).containsOnly("A door -1 30 n1");
  }

  @Test
  void busyKeyIsSkippedAfterAFailover() {
    server.answer("A", "E A door no-active");
    Acquire call = ifFree();
    world.run(1000);
    server.answer("A", "T door");
    world.run(300);
    assertSkipped(call);
  }

  @Test
  void outageEndsTheCallLikeAnyOther() {
    server.answer("A", "E A door no-active");
    Acquire call = ifFree();
    world.run(9000);
    assertThat(call.result).isNotDone();
    world.run(1300);
    assertThat(failure(call.result)).isInstanceOf(NoActiveException.class);
    server.crash();
    Acquire unconnected = ifFree();
    world.run(100);
    assertThat(failure(unconnected.result)).isInstanceOf(NoConnectionException.class);
  }

  @Test
  void nodeThatAnswersOnlyPingsEndsTheCallsAsUnserved() {
    server.ignore("A");
    Acquire first = ifFree();
    Acquire second = ifFree();
    world.run(12_900);
    assertThat(first.result).isNotDone();
    world.run(400);
    for (Acquire call : List.of(first, second)) {
      assertThat(failure(call.result))
          .isInstanceOfSatisfying(
              NotGrantedException.class, error -> assertThat(error.isUnserved()).isTrue());
    }
    assertThat(server.received("C")).contains("C door n1");
  }

  @Test
  void callsOfOneClientDoNotSkipEachOtherInAnOutage() {
    server.frozenUntil = world.now + Timers.SECOND;
    serve();
    Acquire first = ifFree();
    Acquire second = ifFree();
    world.run(900);
    assertThat(second.result).isNotDone();
    world.run(200);
    assertThat(first.result).isCompleted();
    assertSkipped(second);
  }

  @Test
  void callDoesNotWaitBehindAWaiterOfItsClient() {
    serve();
    world.start(WAITING);
    Acquire waiter = world.start(WAITING);
    world.run(10);
    Acquire call = ifFree();
    world.run(20);
    assertSkipped(call);
    assertThat(waiter.result).isNotDone();
  }

  @Test
  void callDoesNotWaitBehindAWaiterWhoseConnectionItMustShare() {
    serve();
    world.start(WAITING);
    world.start(WAITING);
    world.run(10);
    server.answer("C", "E C door unknown-op");
    Acquire call = ifFree();
    world.run(210);
    assertSkipped(call);
  }

  /** Grants the key, and ends the connection before the answer. */
  private void loseTheAnswer(Conn connection, String line) {
    model.receive(connection, line);
    serve();
    connection.fail("connection reset", world.now);
  }

  @Test
  void grantWhoseAnswerWasLostIsAskedForAgain() {
    server.on(
        "A",
        (connection, line) -> {
          server.frozenUntil = world.now + Timers.SECOND;
          loseTheAnswer(connection, line);
        });
    Acquire call = ifFree();
    world.run(1100);
    assertThat(call.result.getNow(null).token).isEqualTo("101");
    assertThat(server.received("AC")).containsExactly("A door -1 30 n1", "A door -1 30 n1");
  }

  @Test
  void lostGrantIsNotHiddenByALaterWaiterOfTheClient() {
    var cluster = new World(2);
    var key = new ModelServer(cluster, "door");
    cluster.servers.forEach(node -> node.on("ACRK", key::receive));
    World.Server first = cluster.servers.get(0);
    first.on(
        "A",
        (connection, line) -> {
          cluster.latencyMillis = 1000; // The grant is still on its way when the node crashes.
          key.receive(connection, line);
          cluster.latencyMillis = 1;
        });
    Acquire call = cluster.start(WAITING.ifFree());
    Acquire waiter = cluster.start(WAITING);
    cluster.run(100);
    assertThat(cluster.servers.get(1).received("A")).singleElement().asString().contains(" 0 30 ");
    first.crash();
    cluster.run(500);
    assertThat(call.result).isCompleted();
    assertThat(call.result.join().token).isEqualTo("101");
    assertThat(waiter.result).isNotDone();
  }
}
