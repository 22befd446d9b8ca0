package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.testing.TestServer;
import java.io.IOException;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.NetworkInterface;
import java.net.Socket;
import java.nio.channels.ServerSocketChannel;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** No secret in clear text beyond loopback: SPEC.md 13.35. */
@Timeout(30)
class PlaintextTest {
  /** It listens on an address of this machine that is not loopback. */
  private ServerSocketChannel far;

  private String address;

  @BeforeEach
  void listen() throws IOException {
    InetAddress ip =
        NetworkInterface.networkInterfaces()
            .flatMap(NetworkInterface::inetAddresses)
            .filter(one -> one instanceof Inet4Address && !one.isLoopbackAddress())
            .findFirst()
            .orElseThrow();
    far = ServerSocketChannel.open().bind(new InetSocketAddress(ip, 0));
    far.configureBlocking(false);
    address = ip.getHostAddress() + ":" + far.socket().getLocalPort();
  }

  @AfterEach
  void stopListening() throws IOException {
    far.close();
  }

  private static void assertNamesBothWays(ThrowingCallable call) {
    assertThatThrownBy(call)
        .isInstanceOf(NoConnectionException.class)
        .hasMessageContainingAll("every address is skipped", "use TLS, or", "option plaintext");
  }

  @Test
  void callsFailAtOnceIfEveryAddressIsRefused() throws Exception {
    StileBuilder builder = Stile.builder(address).secret("sesame").retryFor(Duration.ofHours(1));
    try (Stile client = builder.connect()) {
      assertNamesBothWays(() -> client.acquire("door"));
      assertNamesBothWays(() -> client.watch("door").next());
      assertNamesBothWays(() -> client.lead("door", lock -> {}));
    }
    assertThat(far.accept()).isNull();
  }

  @Test
  void refusedAddressIsLoggedAndSkipped() throws Exception {
    var warnings = new Warnings();
    try (var node = new TestServer();
        Stile client =
            Stile.builder(address + "," + node.addresses().replace("127.0.0.1", "0.0.0.0"))
                .secret("sesame")
                .freeAfterExit(Duration.ZERO)
                .logger(warnings)
                .connect()) {
      client.acquire("door").release();
      await()
          .untilAsserted(
              () ->
                  assertThat(warnings.messages)
                      .filteredOn(line -> line.contains("not sent beyond loopback"))
                      .singleElement()
                      .asString()
                      .startsWith(address + ": an address beyond loopback is skipped"));
    }
    assertThat(far.accept()).isNull();
  }

  @Test
  void plaintextSendsTheSecret() throws Exception {
    far.configureBlocking(true);
    var variables = Map.of("STILE_ADDRS", address, "STILE_PLAINTEXT", "Yes");
    var client =
        CompletableFuture.supplyAsync(
            Stile.fromEnv(variables).secret("sesame").name("me")::connect);
    String hello = "H 1 me sesame\n";
    try (Socket peer = far.accept().socket()) {
      assertThat(peer.getInputStream().readNBytes(hello.length())).asString(UTF_8).isEqualTo(hello);
    } finally {
      far.close();
      client.get().close();
    }
  }
}
