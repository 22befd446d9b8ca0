package io.github.stilelock;

import static io.github.stilelock.testing.Manual.recipe;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.jdbc.StaleTokenException;
import io.github.stilelock.testing.Manual;
import io.github.stilelock.testing.TestServer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Compiles and runs the calls that README.md shows. It is public, because they use its classes. */
public final class ReadmeTest {
  /** No test calls {@code connect}, because the addresses of its block are made up. */
  private static final String SOURCE =
      """
      import io.github.stilelock.*;
      import io.github.stilelock.ReadmeTest.*;
      import io.opentelemetry.api.OpenTelemetry;
      import java.nio.file.Path;
      import java.sql.Connection;
      import java.time.Duration;
      import java.util.Map;
      import java.util.concurrent.CompletableFuture;
      %s

      public class Page extends Calls {
        public void write(Connection connection, String body, StileLock lock) throws Exception {
          %s
        }

        public void crawlLocked(Stile locks, String url) throws Exception {
          %s
        }

        public CompletableFuture<Receipt> pay(Stile locks, Payments payments, Order order) {
          %s
          return receipt;
        }

        public OnceResult report(Stile locks, Reports reports) throws Exception {
          %s
          return result;
        }

        void connect(Path secret, Path authority, Path cert, Path key, OpenTelemetry telemetry) {
          %s
        }
      }
      """;

  private static Class<?> compiled;

  @AutoClose private final TestServer node = new TestServer();

  @AutoClose
  private final Stile locks = Stile.builder(node.addresses()).retryFor(WithServer.HOUR).connect();

  private Calls page;

  ReadmeTest() {}

  /** Each abstract method is one block of the page. */
  public abstract static class Calls {
    private final List<String> crawled = new ArrayList<>();

    protected Calls() {}

    protected void crawl(String url) {
      crawled.add(url);
    }

    public abstract void write(Connection connection, String body, StileLock lock) throws Exception;

    public abstract void crawlLocked(Stile locks, String url) throws Exception;

    public abstract CompletableFuture<Receipt> pay(Stile locks, Payments payments, Order order);

    public abstract OnceResult report(Stile locks, Reports reports) throws Exception;
  }

  public record Order(String idempotencyKey) {}

  public record Receipt() {}

  /** A payment API, which charges once for each idempotency key. */
  public interface Payments {
    CompletableFuture<Receipt> charge(Order order, Object idempotencyKey);
  }

  public interface Reports {
    void send(long token);
  }

  @BeforeAll
  static void compile(@TempDir Path directory) throws Exception {
    String[] importAndCall = recipe("client/java/README.md", "Fence.update").split("\n", 2);
    String source =
        SOURCE.formatted(
            importAndCall[0],
            importAndCall[1],
            recipe("client/java/README.md", "LockOptions.defaults()"),
            recipe("client/java/README.md", "payments.charge"),
            recipe("client/java/README.md", "Every.hour()"),
            recipe("client/java/README.md", "new OpenTelemetryHook"));
    String hook = "OpenTelemetryHook.java";
    Files.copy(Path.of("../examples", hook), directory.resolve(hook));
    compiled = Manual.compile(directory, "Page", source);
  }

  @BeforeEach
  void createPage() throws Exception {
    page = (Calls) compiled.getConstructor().newInstance();
  }

  @Test
  void callWithOptionsRunsTheWork() throws Exception {
    page.crawlLocked(locks, "a page");
    assertThat(page.crawled).containsExactly("a page");
    assertThat(node.isHeld(Stile.keyOf("a page"))).isFalse();
  }

  @Test
  void fencedUpdateRefusesAnEarlierHolder() throws Exception {
    try (var database = DriverManager.getConnection("jdbc:h2:mem:");
        var statement = database.createStatement()) {
      statement.execute("CREATE TABLE doc (id INT, body TEXT, fence BIGINT NOT NULL DEFAULT 0)");
      statement.execute("INSERT INTO doc (id) VALUES (7)");
      StileLock earlier = locks.callLocked("doc/7", lock -> lock);
      locks.runLocked("doc/7", lock -> page.write(database, "new", lock));
      assertThatThrownBy(() -> page.write(database, "stale", earlier))
          .isInstanceOf(StaleTokenException.class);
    }
  }

  @Test
  void paymentThatIsRepeatedAfterALostLockChargesOnce() {
    var order = new Order("charge-42");
    Set<Object> charges = ConcurrentHashMap.newKeySet();
    Payments payments =
        (charged, idempotencyKey) -> {
          charges.add(idempotencyKey);
          return CompletableFuture.completedFuture(new Receipt());
        };
    Payments losingTheLock =
        (charged, idempotencyKey) -> {
          node.breakLock("orders/42");
          return payments.charge(charged, idempotencyKey);
        };
    assertThatThrownBy(page.pay(locks, losingTheLock, order)::join)
        .hasCauseInstanceOf(LeaseLostException.class);
    page.pay(locks, payments, order).join();
    assertThat(charges).hasSize(1);
    assertThat(node.isHeld("orders/42")).isFalse();
  }

  @Test
  void failedReportIsReportedAndRunsAgain() throws Exception {
    Reports failing =
        token -> {
          throw new ArithmeticException();
        };
    assertThatThrownBy(() -> page.report(locks, failing)).isInstanceOf(ArithmeticException.class);
    assertThat(page.report(locks, token -> {})).isInstanceOf(OnceResult.Ran.class);
  }
}
