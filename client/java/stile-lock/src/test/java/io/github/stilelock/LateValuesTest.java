package io.github.stilelock;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A cluster that gains values while the client is connected: SPEC.md 13.20. */
@ExtendWith(Threads.class)
class LateValuesTest {
  private final AtomicInteger hellos = new AtomicInteger();
  private volatile boolean ready;

  @ParameterizedTest
  @ValueSource(strings = {"cluster,keep", "cluster,keep,value"})
  void leadAndWatchWaitAndWarnOnce(String profiles) throws Exception {
    var warnings = new Warnings();
    try (var server = new ServerSocket(0, 2, InetAddress.getByName("127.0.0.1"))) {
      for (int i = 0; i < 2; i++) {
        Threads.start(() -> serve(server, profiles));
      }
      var builder = Stile.builder("127.0.0.1:" + server.getLocalPort()).logger(warnings);
      try (Stile locks = builder.connectTimeout(Duration.ofSeconds(25)).connect()) {
        var term = new CompletableFuture<Long>();
        var options = LockOptions.defaults().withValue("here");
        Threads.start(
            () -> {
              locks.lead("k", options, lock -> term.complete(lock.token()));
              return null;
            });
        var told = Threads.start(locks.watch("k")::next);
        assertThatThrownBy(() -> locks.holder("k"))
            .isInstanceOf(UnsupportedException.class)
            .hasMessageContaining("a node is down");
        await().atMost(Duration.ofSeconds(25)).until(() -> hellos.get() >= 12);
        ready = true;
        assertThat(locks.holder("k")).isPresent();
        assertThat(told.get()).isPresent();
        assertThat(term).succeedsWithin(Duration.ofSeconds(25)).isEqualTo(7L);
        assertThat(warnings.messages).filteredOn(text -> text.contains("values yet")).hasSize(2);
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
        yield "H 1 a:1 " + (ready ? "cluster,keep,value" : profiles);
      }
      case 'A' -> ready ? "A k 7 30" : "E A k bad-request";
      case 'W' -> ready ? "W k 7 30 1" : "E W k unknown-op";
      default -> line;
    };
  }
}
