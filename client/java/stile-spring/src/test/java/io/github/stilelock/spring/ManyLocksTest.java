package io.github.stilelock.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.OverQuotaException;
import io.github.stilelock.Stile;
import io.github.stilelock.testing.TestServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A transaction that holds as many locks as its account may. */
class ManyLocksTest {
  private static final String SECRET = "the-secret-of-the-shop-1234";
  private static final int MAX_HELD = 20;
  private static final Duration MINUTE = Duration.ofMinutes(1);

  @Test
  void quotaNamesTheTransactionAndAnOutageDelaysTheCommitOnce(@TempDir Path files)
      throws IOException {
    Files.writeString(files.resolve("secret"), SECRET);
    String shop = "shop: {secret-file: secret, keys: [k], max-held: %d}".formatted(MAX_HELD);
    Path accountsFile = Files.writeString(files.resolve("accounts"), shop);
    try (var server = new TestServer("--accounts-file=" + accountsFile);
        var client = Stile.builder(server.addresses()).secret(SECRET).retryFor(MINUTE).connect();
        var app = new AnnotationConfigApplicationContext()) {
      app.registerBean(Stile.class, () -> client);
      app.register(Bank.class, WithLockPostProcessor.class);
      app.refresh();
      var accounts = app.getBean(Bank.Accounts.class);
      var transaction = new TransactionTemplate(app.getBean(PlatformTransactionManager.class));

      Instant commitBegan =
          transaction.execute(status -> {
            for (int i = 0; i < MAX_HELD; i++) {
              accounts.call("k" + i, () -> null);
            }
            assertThatThrownBy(() -> accounts.call("k", () -> null))
                .isInstanceOf(OverQuotaException.class)
                .hasMessageContainingAll("transaction holds 20 keys", "smaller batches");
            server.kill(0);
            return Instant.now();
          });
      assertThat(commitBegan).isAfter(Instant.now().minusSeconds(MAX_HELD / 2));

      server.start(0);
      await().atMost(MINUTE).until(() -> client.holder("k" + (MAX_HELD - 1)).isEmpty());
    }
  }
}
