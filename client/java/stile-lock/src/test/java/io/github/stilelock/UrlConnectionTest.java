package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.util.Throwables.getStackTrace;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** A URL against a real server with TLS and a secret: SPEC.md 13.36. */
class UrlConnectionTest {
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  private static TestCertificate right;
  private static TestCertificate wrong;
  private static TestServer node;

  @BeforeAll
  static void startNode(@TempDir Path one, @TempDir Path two) throws Exception {
    right = TestCertificate.create(one);
    wrong = TestCertificate.create(two);
    node = right.startNode("--secret-file=" + Files.writeString(one.resolve("secret"), "hunter2"));
  }

  @AfterAll
  static void stopNode() {
    node.close();
  }

  private static String url(String secret, String ca) {
    return "stiles://" + secret + "@" + node.addresses() + "?ca=" + ca;
  }

  private static void assertLocks(StileBuilder builder) throws InterruptedException {
    try (Stile locks = builder.retryFor(PATIENCE).connect()) {
      locks.acquire("door").release();
    }
  }

  private static void awaitFailure(Stile locks, String reason) {
    await()
        .atMost(PATIENCE)
        .untilAsserted(() ->
            assertThatThrownBy(() -> locks.acquire("door").release())
                .hasMessageContaining(reason)
                .satisfies(e -> assertThat(getStackTrace(e) + locks).doesNotContain("hunter2")));
  }

  @Test
  void urlAloneServesAClientAndItsCopy() throws Exception {
    var variables = Map.of("STILE_URL", url("hunter2:admin", right.inUrl()));
    try (Stile locks = Stile.fromEnv(variables).retryFor(PATIENCE).connect();
        Stile copy = locks.newClient()) {
      locks.acquire("door").release();
      copy.acquire("door").release();
    }
  }

  @Test
  void eitherOfTwoCasIsEnough() throws Exception {
    assertLocks(Stile.builder(url("hunter2", right.inUrl() + "," + wrong.inUrl())));
    assertLocks(Stile.builder(url("hunter2", wrong.inUrl() + "," + right.inUrl())));
  }

  @Test
  void optionsWithoutCasKeepThoseOfTheUrl() throws Exception {
    String url = url("hunter2", right.inUrl());
    assertLocks(Stile.builder(url).tls().plaintext(true));
    assertLocks(Stile.builder(url).tlsCertificate(right.certificate(), right.key()));
    assertLocks(Stile.fromEnv(Map.of("STILE_URL", url, "STILE_TLS", "false")));
  }

  @Test
  void secretAndCasOfOptionsWin() throws Exception {
    assertLocks(
        Stile.builder(url("old", wrong.inUrl())).secret("hunter2").tls(right.certificate()));
    try (Stile locks =
        Stile.builder(url("hunter2", right.inUrl())).tls(wrong.certificate()).connect()) {
      awaitFailure(locks, "TLS handshake failed");
    }
  }

  @Test
  void newConnectionUsesTheNewFileUnlessThatIsInvalid(@TempDir Path directory) throws Exception {
    Path file = Files.writeString(directory.resolve("url"), url("hunter2old", wrong.inUrl()));
    var log = new Warnings();
    try (Stile locks =
        Stile.fromEnv(Map.of("STILE_URL_FILE", file.toString())).logger(log).connect()) {
      awaitFailure(locks, "TLS handshake failed");
      Files.writeString(file, url("hunter2old", right.inUrl()));
      awaitFailure(locks, "the secret is missing or wrong");
      Files.writeString(file, "stiles://hunter2@127.0.0.1:1?ca=" + right.inUrl());
      await()
          .atMost(PATIENCE)
          .ignoreExceptions()
          .untilAsserted(() -> locks.acquire("door").release());
      Files.writeString(file, "stile://hunter2new@" + node.addresses());
      try (Stile copy = locks.newClient()) {
        await()
            .atMost(PATIENCE)
            .ignoreExceptions()
            .untilAsserted(() -> copy.acquire("door").release());
        await().until(() -> log.messages.toString().contains("its scheme has changed"));
      }
    }
    assertThat(log.messages.toString()).doesNotContain("hunter2");
  }

  @Test
  void urlWithoutTlsObeysPlaintextIfItHasASecret() {
    // The system refuses a TCP connection to a multicast address, so no packet leaves.
    try (Stile refusing = Stile.connect("stile://hunter2@224.0.0.1");
        Stile allowed = Stile.builder("stile://hunter2@224.0.0.1").plaintext(true).connect();
        Stile withoutSecret = Stile.connect("stile://224.0.0.1")) {
      awaitFailure(refusing, "every address is skipped");
      awaitFailure(allowed, "no server could be reached");
      awaitFailure(withoutSecret, "no server could be reached");
    }
  }
}
