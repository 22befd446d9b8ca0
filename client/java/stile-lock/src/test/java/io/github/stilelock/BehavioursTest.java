package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import io.github.stilelock.testing.TestServer;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Plays the cases that end alike in every client: SPEC.md 13.25. */
class BehavioursTest {
  private static final LockOptions DEFAULTS = LockOptions.defaults();
  private static final Duration HOUR = WithServer.HOUR;

  @AutoClose private static final TestServer NODE = new TestServer();

  private final Warnings log = new Warnings();
  private final List<Stile> clients = new ArrayList<>();

  static List<JsonObject> cases() throws IOException {
    return InputsTest.vectors("protocol/testdata/vectors/behaviours.json");
  }

  @AfterEach
  void closeClients() {
    clients.forEach(Stile::close);
  }

  private Stile client() {
    Stile client = Stile.builder(NODE.addresses()).retryFor(HOUR).logger(log).connect();
    clients.add(client);
    return client;
  }

  @ParameterizedTest
  @MethodSource("cases")
  void endsAsSpecified(JsonObject vector) throws Exception {
    JsonElement exception = vector.getAsJsonObject("except").get("java");
    JsonElement expected = exception != null ? exception : vector.get("result");
    assertThat(play(vector)).isEqualTo(expected.getAsString());
  }

  private String play(JsonObject vector) throws Exception {
    String key = vector.get("case").getAsString();
    return switch (key) {
      case "server-dies-in-block" -> serverDies(key);
      case "once-with-share" -> onceWithShare(key, vector.get("share").getAsInt());
      case "lead-with-share" -> leadWithShare(key, vector.get("share").getAsInt());
      case "detach-after-release" -> detachAfterRelease(key);
      case "once-releases-its-lock" -> onceReleasesItsLock(key);
      case "wait-below-a-millisecond" -> shortWait(key, vector.get("wait_us").getAsLong());
      case "run-if-free-when-free" -> runIfFree(key);
      case "run-if-free-when-busy" -> whileHeld(key, () -> runIfFree(key));
      case "run-if-free-work-times-out" -> workTimesOut(key);
      case "resume-twice" -> resumeTwice(key, false);
      case "resume-after-detach" -> resumeTwice(key, true);
      default -> throw new AssertionError("this test does not know the case " + key);
    };
  }

  private String serverDies(String key) throws Exception {
    try (var node = new TestServer();
        var client = Stile.builder(node.addresses()).retryFor(HOUR).logger(log).connect()) {
      LockedCallable<Integer, RuntimeException> work =
          lock -> {
            node.kill(0);
            return 42;
          };
      assertThat(client.callLocked(key, work)).isEqualTo(42);
    }
    await()
        .atMost(Duration.ofSeconds(60))
        .until(() -> log.messages.stream().anyMatch(text -> text.startsWith("release of")));
    return "returns-and-warns";
  }

  private String once(String key, LockOptions options, LockedRunnable<Exception> job)
      throws Exception {
    OnceResult result = client().runOnce(key, Every.of(HOUR), options, job);
    return result.getClass().getSimpleName().toLowerCase(Locale.ROOT);
  }

  private String onceWithShare(String key, int share) throws Exception {
    var results = new StringJoiner(",");
    for (int i = 0; i < 3; i++) {
      results.add(once(key, DEFAULTS.withShare(share).withWait(Duration.ZERO), lock -> {}));
    }
    return results.toString();
  }

  private String onceReleasesItsLock(String key) throws Exception {
    String first = once(key, DEFAULTS, StileLock::release);
    boolean warned =
        log.messages.stream().anyMatch(text -> text.contains("ran, but that is not recorded"));
    return first + (warned ? "-and-warns," : ",") + once(key, DEFAULTS, lock -> {});
  }

  private String leadWithShare(String key, int share) throws Exception {
    Set<Long> terms = ConcurrentHashMap.newKeySet();
    LockedRunnable<Exception> work =
        term -> {
          terms.add(term.token());
          new CountDownLatch(1).await();
        };
    for (int i = 0; i < 3; i++) {
      Stile candidate = client();
      Threads.start(() -> {
        candidate.lead(key, DEFAULTS.withShare(share), work);
        return null;
      });
    }
    await().until(() -> terms.size() >= share);
    Thread.sleep(100); // A leader too many would have started by now.
    return terms.size() + "-leaders";
  }

  private String detachAfterRelease(String key) throws Exception {
    StileLock lock = client().acquire(key);
    lock.release();
    assertThatThrownBy(lock::detach).isInstanceOf(IllegalStateException.class);
    return "fails";
  }

  private String whileHeld(String key, Callable<String> call) throws Exception {
    StileLock blocker = client().acquire(key);
    try (blocker) {
      return call.call();
    }
  }

  private static String orNotGranted(Callable<?> call) throws Exception {
    try {
      return String.valueOf(WithServer.served(call));
    } catch (NotGrantedException e) {
      return "not-granted";
    }
  }

  private String shortWait(String key, long micros) throws Exception {
    Stile client = client();
    Duration wait = Duration.ofNanos(micros * 1000);
    return whileHeld(key, () -> orNotGranted(() -> client.acquire(key, wait)));
  }

  private String runIfFree(String key) throws Exception {
    Stile client = client();
    var runs = new ArrayList<StileLock>();
    boolean ran = client.runIfFree(key, runs::add);
    assertThat(runs).hasSize(ran ? 1 : 0);
    if (ran) {
      return "ran";
    }
    return log.messages.isEmpty() ? "skipped-silently" : "skipped";
  }

  private String workTimesOut(String key) throws Exception {
    Stile client = client();
    String other = key + "/other";
    var patient = DEFAULTS.withWait(HOUR);
    LockedRunnable<Exception> work = lock -> client.acquire(other, Duration.ZERO);
    return whileHeld(other, () -> orNotGranted(() -> client.runIfFree(key, patient, work)));
  }

  private String resumeTwice(String key, boolean detaches) throws Exception {
    long token = client().acquire(key).detach();
    Stile first = client();
    StileLock lock = first.resume(key, token);
    if (detaches) {
      lock.detach();
      first.close();
    }
    try {
      assertThat(client().resume(key, token).token()).isEqualTo(token);
      return "resumed,resumed";
    } catch (AlreadyResumedException e) {
      assertThat(lock.isHeld()).isTrue();
      return "resumed,already-resumed";
    }
  }
}
