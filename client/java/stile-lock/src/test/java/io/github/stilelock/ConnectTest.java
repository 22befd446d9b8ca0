package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ConnectTest {
  private static final Duration PATIENCE = Duration.ofSeconds(60);

  @TempDir Path directory;

  @Test
  void tlsCarriesMoreThanOneRecord() throws Exception {
    var tls = TestCertificate.create(directory);
    try (TestServer node = tls.startNode();
        Stile locks =
            Stile.builder(node.addresses()).tls(tls.certificate()).retryFor(PATIENCE).connect()) {
      var futures =
          IntStream.range(0, 1000)
              .mapToObj(i -> locks.acquireAsync("k".repeat(250) + i, LockOptions.defaults()))
              .toList();
      assertThat(futures).allMatch(future -> future.join().isHeld());
    }
  }

  @Test
  void tlsVerifiesTheAuthorityAndTheHost() throws Exception {
    var tls = TestCertificate.create(directory);
    try (TestServer node = tls.startNode();
        Stile distrustful = Stile.builder(node.addresses()).tls().connect();
        Stile misnamed =
            Stile.builder(node.addresses().replace("127.0.0.1", "localhost"))
                .tls(tls.certificate())
                .connect()) {
      awaitFailure(distrustful, "TLS handshake failed");
      awaitFailure(misnamed, "matching localhost");
    }
  }

  @Test
  void secretFileIsReadForEachConnection() throws Exception {
    Path right = Files.writeString(directory.resolve("right"), "open-sesame\n");
    Path ours = Files.writeString(directory.resolve("ours"), "outdated\n");
    try (TestServer node = new TestServer("--secret-file=" + right);
        Stile locks = Stile.builder(node.addresses()).secretFile(ours).connect()) {
      awaitFailure(locks, "unauthorized");
      awaitFailure(locks, "the secret is missing or wrong (");
      assertThatThrownBy(locks.watch("door")::next).isInstanceOf(RefusedException.class);
      Files.writeString(ours, "open-sesame\r\n");
      await()
          .atMost(PATIENCE)
          .ignoreException(NoConnectionException.class)
          .until(() -> locks.acquire("door").isHeld());
    }
  }

  @Test
  void failingSecretSupplierIsReported() {
    Supplier<String> vault =
        () -> {
          throw new ExceptionInInitializerError("the vault is sealed");
        };
    try (Stile locks = Stile.builder("127.0.0.1:1").secret(vault).connect()) {
      awaitFailure(locks, "the vault is sealed");
    }
  }

  @Test
  void slowSecretSupplierFailsNoCallAndIsShared() throws Exception {
    var calls = new AtomicInteger();
    var secret = new CompletableFuture<String>();
    Supplier<String> vault =
        () -> {
          calls.incrementAndGet();
          return secret.join();
        };
    Path file = Files.writeString(directory.resolve("secret"), "open-sesame\n");
    try (TestServer node = new TestServer("--secret-file=" + file);
        Stile locks =
            Stile.builder(node.addresses()).secret(vault).connectTimeout(PATIENCE).connect()) {
      var lock = locks.acquireAsync("door", LockOptions.defaults());
      secret.completeOnTimeout("open-sesame", 100, TimeUnit.MILLISECONDS);
      assertThat(lock.get().isHeld()).isTrue();
      assertThat(calls).hasValue(1);
    }
  }

  private static void awaitFailure(Stile locks, String reason) {
    await()
        .atMost(PATIENCE)
        .untilAsserted(() ->
            assertThatThrownBy(() -> locks.acquire("door"))
                .isInstanceOf(NoConnectionException.class)
                .hasMessageContaining(reason));
  }
}
