package io.github.stilelock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.stilelock.jdbc.Fence;
import io.github.stilelock.jdbc.StaleTokenException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class FenceTest extends WithServer {
  private static final Map<String, Integer> ROW = Map.of("id", 7);

  @AutoClose private Connection database;

  @BeforeEach
  void createTable() throws SQLException {
    database = DriverManager.getConnection("jdbc:h2:mem:");
    try (var statement = database.createStatement()) {
      statement.execute("CREATE TABLE doc (id INT, body TEXT, fence BIGINT NOT NULL DEFAULT 0)");
      statement.execute("INSERT INTO doc (id, body) VALUES (7, ''), (8, 'other')");
    }
  }

  private StileLock pastLock(LockOptions options) throws InterruptedException {
    return locks.callLocked("doc/7", options, lock -> lock);
  }

  private void write(String body, StileLock lock) throws SQLException {
    Fence.update(database, "doc", ROW, Map.of("body", body), lock);
  }

  private String bodies() throws SQLException {
    try (var statement = database.createStatement();
        var rows = statement.executeQuery("SELECT LISTAGG(body) FROM doc")) {
      rows.next();
      return rows.getString(1);
    }
  }

  @Test
  void refusesAnEarlierHolder() throws Exception {
    StileLock earlier = pastLock(DEFAULTS);
    write("first", earlier);
    write("second", earlier);
    Fence.update(database, "public.doc", ROW, Map.of(), pastLock(DEFAULTS));
    assertThatThrownBy(() -> write("stale", earlier)).isInstanceOf(StaleTokenException.class);
    assertThat(bodies()).isEqualTo("second,other");
  }

  @Test
  void onlyAWriterFencesOutAShare() throws Exception {
    StileLock share = pastLock(DEFAULTS.shared());
    write("later share", pastLock(DEFAULTS.shared()));
    write("earlier share", share);
    write("writer", pastLock(DEFAULTS));
    assertThatThrownBy(() -> write("stale", share)).isInstanceOf(StaleTokenException.class);
  }

  @Test
  void refusesStatementsThatCouldChangeOtherRows() throws Exception {
    StileLock lock = pastLock(DEFAULTS);
    for (var row : List.of(Map.<String, Integer>of(), Map.of("TRUE OR id", 7))) {
      assertThatThrownBy(() -> Fence.update(database, "doc", row, Map.of(), lock))
          .isInstanceOf(IllegalArgumentException.class);
    }
  }

  @Test
  void unknownRowCountIsNoSuccess() throws Exception {
    StileLock lock = pastLock(DEFAULTS);
    for (int count : List.of(-1, Statement.SUCCESS_NO_INFO)) {
      var statement = stub(PreparedStatement.class, "executeUpdate", count);
      var silent = stub(Connection.class, "prepareStatement", statement);
      assertThatThrownBy(() -> Fence.update(silent, "doc", ROW, Map.of(), lock))
          .isExactlyInstanceOf(SQLException.class)
          .hasMessageContaining("row counts");
    }
  }

  private static <T> T stub(Class<T> type, String name, Object result) {
    InvocationHandler handler =
        (self, method, args) -> method.getName().equals(name) ? result : null;
    return type.cast(
        Proxy.newProxyInstance(FenceTest.class.getClassLoader(), new Class<?>[] {type}, handler));
  }
}
