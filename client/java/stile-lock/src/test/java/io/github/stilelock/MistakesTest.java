package io.github.stilelock;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestServer;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Messages that point to a wrong unit or port: SPEC.md 13.33. */
class MistakesTest extends WithServer {
  private final Warnings log = new Warnings();

  private Stile connect(String addresses) {
    return Stile.builder(addresses).retryFor(HOUR).connectTimeout(HOUR).logger(log).connect();
  }

  private List<String> shortened() {
    return log.messages.stream().filter(text -> text.contains("shortened the lease")).toList();
  }

  @Test
  void shortenedLeaseIsLoggedOnceAndForTenLengths() throws Exception {
    try (Stile client = connect(node.addresses())) {
      client.acquire("door", DEFAULTS.withLease(Duration.ofDays(1))).release();
      assertThatThrownBy(() -> client.runOnce("job", Every.of(Duration.ofDays(373)), lock -> {}))
          .hasMessageContaining("max-lease");
      for (int i = 0; i < 2; i++) {
        client.acquire("door", DEFAULTS.withLease(Duration.ofSeconds(300_000))).release();
      }
      long token = client.acquire("door").detach();
      LockOptions tooLong = DEFAULTS.withLease(Duration.ofSeconds(350_000));
      try (StileLock lock = client.resume("door", token, tooLong)) {
        for (int i = 0; i < 20; i++) {
          lock.keep(Duration.ofSeconds(400_000 + i));
        }
      }
    }
    await().until(() -> shortened().size() >= 10);
    assertThat(shortened()).hasSize(10);
    assertThat(shortened().get(0)).contains("\"door\" from 300000 s to 86400 s: check its unit");
    assertThat(shortened().get(1)).contains("\"door\" from 350000 s to 86400 s");
    assertThat(shortened().get(2)).contains("\"door\" from 400000 s to 86400 s");
  }

  @Test
  void recordOfALongerPeriodNamesTheCommandThatEndsIt() throws Exception {
    String key = "josé's";
    try (Stile client = connect(node.addresses())) {
      client.runOnce(key, Every.of(HOUR), lock -> {});
      Holder record = client.holder(key).orElseThrow();
      assertThatThrownBy(() -> client.runOnce(key, Every.minute(), lock -> {}))
          .isInstanceOf(IllegalArgumentException.class)
          .hasMessage(
              "once of \"josé's\": the record of a longer period keeps the job from running until"
                  + " %s. To end that record, run: stile release --token %d -- 'josé'\\''s'",
              record.value().split("[ =]")[2], record.token());
      client.release(key, record.token());
      assertThat(client.runOnce(key, Every.minute(), lock -> {})).isEqualTo(new OnceResult.Ran());
    }
  }

  @Test
  void lossIsLoggedIfTheErrorOfTheWorkCannotTellOfIt() throws Exception {
    RuntimeException bare = new RuntimeException("no suppression", null, false, false) {};
    try (Stile client = connect(node.addresses())) {
      LockOptions brief = DEFAULTS.withMaxHold(Duration.ofSeconds(1));
      var failing = new ArrayList<CompletableFuture<?>>();
      failing.add(
          Threads.start(() -> client.callLocked("a", brief, lock -> failAfterLoss(lock, bare)))
              .result());
      failing.add(
          Threads.start(() ->
                  client.callAllLocked(
                      List.of("b"), brief, all -> failAfterLoss(all.locks().get("b"), bare)))
              .result());
      failing.add(client.callLockedAsync("c", brief, lock -> failAfterLoss(lock, bare)));
      failing.add(
          client.callLockedAsync(
              "d", brief, lock -> failAfterLoss(lock, new IllegalStateException())));
      assertThat(failing).allSatisfy(call -> assertThat(call).failsWithin(Duration.ofSeconds(25)));
    }
    // Each loss has one line for its maxHold.
    assertThat(log.messages)
        .map(text -> text.split("\"")[1])
        .containsExactlyInAnyOrder("a", "a", "b", "b", "c", "c", "d");
  }

  private static <T> T failAfterLoss(StileLock lock, RuntimeException error) {
    lock.lost().join();
    throw error;
  }

  @Test
  void leaseThatRanOutIsNamed() throws Exception {
    StileLock lock = locks.acquire("door", DEFAULTS.withoutRenewal());
    lock.keep(Duration.ofMillis(250));
    await().until(lock::isLost);
    assertThatThrownBy(lock::release)
        .isInstanceOf(LeaseLostException.class)
        .hasMessageContaining("(the lease was 0.25 s)");
  }

  @Test
  void maxHoldDoesNotChangeTheNamedLease(@TempDir Path directory) throws Exception {
    String secret = "the-secret-of-the-shop";
    Files.writeString(directory.resolve("secret"), secret);
    Path accounts = directory.resolve("accounts.yaml");
    Files.writeString(accounts, "shop: {secret-file: secret, keys: [shop/], max-hold: 1s}");
    try (TestServer limited = new TestServer("--accounts-file", accounts.toString());
        Stile client = Stile.builder(limited.addresses()).secret(secret).retryFor(HOUR).connect()) {
      StileLock lock = client.acquire("shop/door", DEFAULTS.withLease(Duration.ofMillis(750)));
      await().until(lock::isLost);
      assertThatThrownBy(lock::release).hasMessageContaining("(the lease was 0.75 s)");
    }
  }

  @Test
  void httpPortIsNamed() throws Exception {
    try (var web = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"))) {
      Threads.start(() -> {
        while (!web.isClosed()) {
          try (Socket socket = web.accept()) {
            socket.getInputStream().read(new byte[1024]);
            socket.getOutputStream().write("HTTP/1.1 400 Bad Request\r\n".getBytes(US_ASCII));
          }
        }
        return null;
      });
      String address = "127.0.0.1:" + web.getLocalPort();
      try (Stile client = Stile.builder(address).connectTimeout(HOUR).logger(log).connect()) {
        assertThatThrownBy(() -> client.acquire("door"))
            .isInstanceOf(NoConnectionException.class)
            .hasMessageContaining("the server speaks HTTP, like a node's admin port");
      }
    }
  }
}
