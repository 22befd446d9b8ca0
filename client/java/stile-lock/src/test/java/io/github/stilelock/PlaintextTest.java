package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestServer;
import java.time.Duration;
import java.util.Map;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** No secret in clear text beyond loopback: SPEC.md 13.35. */
@Timeout(30)
class PlaintextTest {
  /** The system refuses a TCP connection to a multicast address, so no packet leaves. */
  private static final String FAR = "224.0.0.1:5625";

  private static void assertNamesBothWays(ThrowingCallable call) {
    assertThatThrownBy(call)
        .isInstanceOf(NoConnectionException.class)
        .hasMessageContainingAll("every address is skipped", "use TLS, or", "option plaintext");
  }

  @Test
  void callsFailAtOnceIfEveryAddressIsRefused() throws Exception {
    StileBuilder builder = Stile.builder(FAR).secret("sesame").retryFor(Duration.ofHours(1));
    try (Stile client = builder.connect()) {
      assertNamesBothWays(() -> client.acquire("door"));
      assertNamesBothWays(() -> client.watch("door").next());
      assertNamesBothWays(() -> client.lead("door", lock -> {}));
    }
  }

  @Test
  void refusedAddressIsLoggedAndSkipped() throws Exception {
    var warnings = new Warnings();
    try (var node = new TestServer();
        Stile client =
            Stile.builder(FAR + "," + node.addresses().replace("127.0.0.1", "0.0.0.0"))
                .secret("sesame")
                .freeAfterExit(Duration.ZERO)
                .logger(warnings)
                .connect()) {
      client.acquire("door").release();
      await()
          .untilAsserted(() ->
              assertThat(warnings.messages)
                  .filteredOn(line -> line.contains("not sent beyond loopback"))
                  .singleElement()
                  .asString()
                  .startsWith(FAR + ": an address beyond loopback is skipped"));
    }
  }

  @Test
  void plaintextLetsTheClientDial() throws Exception {
    var variables = Map.of("STILE_ADDRS", FAR, "STILE_PLAINTEXT", "Yes");
    try (Stile client = Stile.fromEnv(variables).secret("sesame").connect()) {
      assertThatThrownBy(() -> client.acquire("door"))
          .hasMessageContaining("no server could be reached")
          .hasMessageNotContaining("loopback");
    }
  }
}
