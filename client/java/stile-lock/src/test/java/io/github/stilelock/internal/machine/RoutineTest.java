package io.github.stilelock.internal.machine;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.UnsupportedException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Calls during routine events: SPEC.md 13.7. Each client has the same tests. */
class RoutineTest {
  private static Terms terms(long waitMillis) {
    return new Terms("k", waitMillis, 30_000, 1, false, false);
  }

  private static void assertTimedOut(Acquire call, boolean unserved) {
    assertThat(World.failure(call.result()))
        .isInstanceOfSatisfying(
            NotGrantedException.class, e -> assertThat(e.isUnserved()).isEqualTo(unserved));
  }

  @ParameterizedTest
  @CsvSource({"-1, T k, true", "1000, T k held=5, true", "1000, T k, false"})
  void anAnswerOfTheActiveNodeDecides(long waitMillis, String answer, boolean busy) {
    var world = new World(2);
    World.Server cutOff = world.servers.get(0);
    cutOff.answer("A", "E A k no-active");
    world.servers.get(1).answer("A", answer);
    Acquire call = world.start(terms(waitMillis));
    world.run(10);
    assertTimedOut(call, !busy);
    assertThat(cutOff.received("A")).hasSize(1);
  }

  /** Has the server answer each acquire so much later, or never if the answer is null. */
  private static void answerAfter(World world, int server, long millis, String answer) {
    world
        .servers
        .get(server)
        .on(
            "A",
            (connection, line) -> {
              if (answer != null) {
                String text = answer.replace("KEY", line.split(" ")[1]);
                String unique = text.replace("TOKEN", Long.toString(++world.tokens));
                world.later(millis, () -> world.say(connection, unique));
              }
            });
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource({
    "a slow grant, 600, A k TOKEN 30, , false, true, 600",
    "a slow redirect, 300, M A k 10.0.0.2:5625, A k TOKEN 30, false, true, 600",
    "only pings are answered, 0, , , false, false, 2000",
    "nodes that hang, 0, , , true, false, 1200",
    "no active node, 0, E A k no-active, E A k no-active, false, false, 200",
    "slow refusals, 120, E A k no-active, E A k no-active, false, false, 400"
  })
  void aTryWaitsForASlowAnswer(
      String name,
      long delay,
      String first,
      String second,
      boolean mute,
      boolean granted,
      long takes) {
    var world = new World(2);
    answerAfter(world, 0, delay, first);
    answerAfter(world, 1, delay, second);
    world.servers.forEach(server -> server.ignore(mute ? "P" : ""));
    Acquire call = world.start(terms(Wire.NO_QUEUE));
    world.run(takes - 1);
    assertThat(call.result()).as(name).isNotDone();
    // The connection falls silent at one of the try's looks, or just after it.
    world.run(mute ? 201 : 10);
    if (granted) {
      assertThat(call.result()).isCompleted();
    } else {
      assertTimedOut(call, true);
    }
  }

  @Test
  void aTryDoesNotWaitForTheKey() {
    var world = new World(1);
    World.Server server = world.servers.get(0);
    server.ignore("A");
    server.down = true; // So the try gets no connection of its own.
    server.connections.get(1).fail("connection reset", world.now);
    world.start(terms(Wire.NO_LIMIT));
    world.run(10);
    Acquire call = world.start(terms(Wire.NO_QUEUE));
    world.run(201);
    assertTimedOut(call, false);
  }

  @Test
  void aTryThatIsGivenUpLeavesNoGrant() {
    var world = new World(1);
    answerAfter(world, 0, 600, "A k TOKEN 30");
    Acquire call = world.start(terms(Wire.NO_QUEUE));
    world.run(300);
    assertThat(call.result()).isNotDone();
    call.abandon(world.now);
    world.run(1000);
    assertThat(world.servers.get(0).received("C")).hasSize(1);
  }

  @Test
  void aTryOfSeveralKeysWaitsForSlowAnswers() {
    var world = new World(1);
    answerAfter(world, 0, 600, "A KEY TOKEN 30");
    var other = new Terms("l", Wire.NO_QUEUE, 30_000, 1, false, false);
    var several = new Several(world.machine, List.of(terms(Wire.NO_QUEUE), other));
    several.start(world.now);
    world.run(610);
    assertThat(several.result().getNow(List.of())).hasSize(2).allMatch(Acquire::isGranted);
  }

  @Test
  void callsThatQueueRideOutARestart() {
    var world = new World(1);
    World.Server server = world.servers.get(0);
    server.ignore("A");
    Acquire queued = world.start(terms(Wire.NO_LIMIT));
    world.run(15_000);
    for (int i = 0; i < 3; i++) { // Each loss has its own 10 s.
      server.crash();
      world.run(1000);
      server.down = false;
      world.run(3500);
    }
    server.crash();
    world.run(100);
    Acquire late = world.start(new Terms("new", 30_000, 30_000, 2, false, false));
    world.run(500);
    server.recover();
    world.run(600);
    assertThat(List.of(queued, late)).allMatch(Acquire::isGranted);
  }

  @ParameterizedTest
  @CsvSource({
    "no limit, 0, 4000, 6000",
    "a wait, 2000, 0, 2000",
    "later, 0, 11000, 0",
    "a try, -1, 0, 0",
    "runIfFree, 0, 0, 0"
  })
  void anOutageEndsEachCallWithNoConnection(String name, long waitMillis, long since, long takes) {
    var world = new World(1);
    world.servers.get(0).crash();
    world.run(since);
    Terms terms = terms(waitMillis);
    Acquire call = world.start(name.equals("runIfFree") ? terms.ifFree() : terms);
    world.run(Math.max(0, takes - 1));
    assertThat(call.result()).isNotDone();
    world.run(270);
    assertThat(World.failure(call.result())).isInstanceOf(NoConnectionException.class);
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aCallThatDoesNotQueueIsNotHeldUpByOneThatAwaitsARestart(boolean skips) {
    var world = new World(1);
    World.Server server = world.servers.get(0);
    server.crash();
    Acquire queued = world.start(terms(Wire.NO_LIMIT));
    world.run(1000);
    Terms terms = terms(Wire.NO_QUEUE);
    Acquire call = world.start(skips ? terms.ifFree() : terms);
    world.run(210);
    assertThat(World.failure(call.result())).isInstanceOf(NoConnectionException.class);
    server.recover();
    world.run(600);
    assertThat(queued.isGranted()).isTrue();
  }

  @Test
  void serversThatDropEachConnectionDoNotKeepACallGoing() {
    var world = new World(1);
    World.Server server = world.servers.get(0);
    server.on("A", (connection, line) -> connection.fail("connection reset", world.now));
    Acquire call = world.start(terms(Wire.NO_LIMIT));
    world.run(10_300);
    assertThat(World.failure(call.result()))
        .isInstanceOfAny(NoConnectionException.class, NoActiveException.class);
  }

  @ParameterizedTest
  @CsvSource({"56, false", "54, true"})
  void aRecordThatEndsLongBeforeItsPeriodIsReported(int lease, boolean isShort) {
    var world = new World(1);
    World.Server server = world.servers.get(0);
    Acquire call = world.start(terms(Wire.NO_LIMIT));
    world.run(10);
    Grant grant = call.result().join();
    server.answer("F", "F k " + grant.token + " " + lease);
    var record = new Keep(world.machine, grant, 60_000, Keep.Purpose.FINAL, "done");
    grant.finish(record.countedFrom(world.now), world.now);
    world.run(1000);
    if (isShort) {
      assertThat(World.failure(record.result)).isInstanceOf(UnsupportedException.class);
    } else {
      assertThat(record.result).isCompleted();
    }
    assertThat(server.received("R")).isEmpty();
  }
}
