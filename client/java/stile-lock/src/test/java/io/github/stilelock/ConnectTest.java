package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.Node;
import io.github.stilelock.testing.TestCertificate;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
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
    try (Node node = tls.startNode();
        Stile locks =
            Stile.builder(node.address()).tls(tls.certificate()).retryFor(PATIENCE).connect()) {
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
    try (Node node = tls.startNode();
        Stile distrustful = Stile.builder(node.address()).tls().connect();
        Stile misnamed =
            Stile.builder(node.address().replace("127.0.0.1", "localhost"))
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
    try (Node node = Node.start("--secret-file=" + right);
        Stile locks = Stile.builder(node.address()).secretFile(ours).connect()) {
      awaitFailure(locks, "unauthorized");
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

  private static void awaitFailure(Stile locks, String reason) {
    await()
        .atMost(PATIENCE)
        .untilAsserted(
            () ->
                assertThatThrownBy(() -> locks.acquire("door"))
                    .isInstanceOf(NoConnectionException.class)
                    .hasMessageContaining(reason));
  }
}
