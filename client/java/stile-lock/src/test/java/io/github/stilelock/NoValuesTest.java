package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Servers without the profile "value": SPEC.md 13.20. */
@ExtendWith(Threads.class)
class NoValuesTest {
  private final AtomicInteger hellos = new AtomicInteger();

  @ParameterizedTest
  @ValueSource(strings = {"cluster,keep", "cluster,keep,value"})
  void leadAndWatchEndWithoutASecondHello(String profiles) throws Exception {
    try (var server = new ServerSocket(0, 2, InetAddress.getByName("127.0.0.1"))) {
      for (int i = 0; i < 2; i++) {
        Threads.start(() -> serve(server, profiles));
      }
      var builder = Stile.builder("127.0.0.1:" + server.getLocalPort());
      try (Stile locks = builder.connectTimeout(Duration.ofSeconds(25)).connect()) {
        var options = LockOptions.defaults().withValue("here");
        assertThatThrownBy(() -> locks.lead("k", options, lock -> {}))
            .isInstanceOf(UnsupportedException.class);
        assertThatThrownBy(locks.watch("k")::next).isInstanceOf(UnsupportedException.class);
        assertThat(hellos).hasValueBetween(1, 2); // A single address has two connections.
      }
    }
  }

  private Void serve(ServerSocket server, String profiles) throws IOException {
    try (Socket socket = server.accept()) {
      var lines = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        socket.getOutputStream().write((answer(line, profiles) + "\n").getBytes(UTF_8));
      }
    }
    return null;
  }

  private String answer(String line, String profiles) {
    return switch (line.charAt(0)) {
      case 'H' -> {
        hellos.incrementAndGet();
        yield "H 1 a:1 " + profiles;
      }
      case 'A' -> "E A k bad-request";
      case 'W' -> "E W k unknown-op";
      default -> line;
    };
  }
}
