package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class AccountsTest {
  private static final String SECRET = "the-secret-of-the-shop";
  private static final Duration HOUR = Duration.ofHours(1);

  @TempDir Path directory;

  @Test
  void maxHoldLimitsThePeriodOfAShareButNotOfARecord() throws Exception {
    Files.writeString(directory.resolve("secret"), SECRET);
    Path accounts = directory.resolve("accounts.yaml");
    Files.writeString(accounts, "shop: {secret-file: secret, keys: [shop/], max-hold: 5m}");
    try (TestServer node = new TestServer("--accounts-file", accounts.toString());
        Stile locks = Stile.builder(node.addresses()).secret(SECRET).connect()) {
      var two = LockOptions.defaults().withShare(2);
      assertThatThrownBy(() -> locks.runOnce("shop/shared", Every.of(HOUR), two, lock -> {}))
          .isInstanceOf(IllegalArgumentException.class)
          .hasMessageContaining("max-hold");
      assertThat(locks.runOnce("shop/job", Every.of(HOUR), lock -> {}))
          .isEqualTo(new OnceResult.Ran());
    }
  }

  @Test
  void accountWorksWithinItsPrefixAndItsQuota() throws Exception {
    Files.writeString(directory.resolve("secret"), SECRET);
    Path accounts = directory.resolve("accounts.yaml");
    Files.writeString(accounts, "shop: {secret-file: secret, keys: [shop/], max-held: 2}");
    try (TestServer node = new TestServer("--accounts-file", accounts.toString());
        Stile locks = Stile.builder(node.addresses()).secret(SECRET).retryFor(HOUR).connect()) {
      assertThatThrownBy(() -> locks.lead("bank/boss", term -> {}))
          .isInstanceOf(ForbiddenException.class)
          .hasMessageContainingAll("bank/boss", "shop");
      assertThatThrownBy(locks.watch("bank/boss")::next).isInstanceOf(ForbiddenException.class);

      assertThat(locks.runOnce("shop/job", Every.of(HOUR), lock -> {}))
          .isEqualTo(new OnceResult.Ran());
      assertThat(locks.runOnce("shop/job", Every.of(HOUR), lock -> {}))
          .isInstanceOf(OnceResult.Skipped.class);

      assertThatThrownBy(
              () -> {
                locks.acquire("shop/1");
                locks.acquire("shop/2");
              })
          .isInstanceOf(OverQuotaException.class);
    }
  }
}
