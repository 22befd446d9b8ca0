package io.github.stilelock.internal.driver;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.internal.machine.Target;
import io.github.stilelock.testing.TestCertificate;
import io.github.stilelock.testing.TestServer;
import java.io.IOException;
import java.lang.ref.WeakReference;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.TrustManagerFactory;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Dials names that no resolver knows, because the test gives their IP address. */
class DialerTest {
  private static final List<InetAddress> LOOPBACK = List.of(InetAddress.getLoopbackAddress());

  private final Dialer dialer = new Dialer(null, null, null);

  @AutoClose("shutdownNow")
  private final ExecutorService workers = Executors.newSingleThreadExecutor();

  @Test
  void tlsVerifiesANameWithAFinalDot(@TempDir Path directory) throws Exception {
    var tls = TestCertificate.create(directory);
    var target = new Target(LOOPBACK, "", trusting(tls.certificate()));
    try (TestServer node = tls.startNode()) {
      var named = Address.parse(node.addresses().replace("127.0.0.1", "node.test."));
      var misnamed = Address.parse(node.addresses().replace("127.0.0.1", "other.test."));
      for (boolean lifeline : List.of(false, true)) {
        Transport transport = dialer.open(named, target, lifeline, step -> {});
        transport.close();
        assertThat(transport).isInstanceOf(TlsTransport.class);
        assertThatThrownBy(() -> dialer.open(misnamed, target, lifeline, step -> {}))
            .isInstanceOf(SSLException.class)
            .hasMessageContaining("matching other.test");
      }
    }
  }

  @Test
  void addressThatHasGoneIsNotKept() throws Exception {
    try (var server = new ServerSocket(0, 1, LOOPBACK.get(0))) {
      awaitCollection(dialOnce("pod.test:" + server.getLocalPort()));
    }
  }

  @Test
  void lookupOfANameThatHasGoneIsNotKept() throws Exception {
    var result = new WeakReference<>(dialer.share("looking up old.test", Object::new, workers));
    dialer.share("looking up new.test", Object::new, workers);
    awaitCollection(result);
  }

  private WeakReference<Address> dialOnce(String text) throws IOException {
    var address = Address.parse(text);
    dialer.open(address, new Target(LOOPBACK, "", null), false, step -> {}).close();
    return new WeakReference<>(address);
  }

  private static void awaitCollection(WeakReference<?> reference) {
    await()
        .atMost(Duration.ofSeconds(30))
        .until(() -> {
          System.gc();
          return reference.refersTo(null);
        });
  }

  private static SSLContext trusting(Path certificate) throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    try (var input = Files.newInputStream(certificate)) {
      var authority = CertificateFactory.getInstance("X.509").generateCertificate(input);
      store.setCertificateEntry("node", authority);
    }
    var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    var context = SSLContext.getInstance("TLS");
    context.init(null, trust.getTrustManagers(), null);
    return context;
  }
}
