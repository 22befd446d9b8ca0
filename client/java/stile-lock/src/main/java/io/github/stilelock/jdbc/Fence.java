package io.github.stilelock.jdbc;

import io.github.stilelock.StileLock;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * Updates that refuse a holder that lost its lock without noticing (SPEC.md 8.3). Each row keeps
 * the greatest token that has written it:
 *
 * <pre>{@code
 * ALTER TABLE doc ADD fence BIGINT NOT NULL DEFAULT 0;
 * }</pre>
 */
public final class Fence {
  private static final String NAME_PART =
      "(?:[\\p{L}_][\\p{L}\\d_$]*|\"[\\p{L}\\w ]+\"|`[\\p{L}\\w ]+`)";
  private static final Pattern NAME = Pattern.compile(NAME_PART + "(?:\\." + NAME_PART + ")*");

  private Fence() {}

  /**
   * Updates a row in one statement, unless a greater token has written it. The token of a shared
   * lock is checked but not stored (SPEC.md 8.5).
   *
   * <pre>{@code
   * Fence.update(connection, "doc", Map.of("id", 7), Map.of("body", body), lock);
   * }</pre>
   *
   * <p>With no changes, the call only checks and stores the token. Do that before you read the row,
   * and at the start of a transaction with statements of your own. With MySQL and MariaDB, leave
   * {@code useAffectedRows} off.
   *
   * @param row the values that identify one row, by column
   * @param changes the new values, by column
   * @throws StaleTokenException if no row was updated; roll the transaction back then
   * @throws SQLException also if the driver gives no row count, as with {@code SET NOCOUNT ON}
   * @throws IllegalArgumentException if {@code row} is empty, or a name is not an SQL identifier
   */
  public static void update(
      Connection connection,
      String table,
      Map<String, ?> row,
      Map<String, ? extends @Nullable Object> changes,
      StileLock lock)
      throws SQLException {
    if (row.isEmpty()) {
      throw new IllegalArgumentException("row is empty: give the columns of its primary key");
    }
    var values = new ArrayList<@Nullable Object>();
    StringJoiner set = bind(changes, ", ", values);
    if (lock.isShared()) {
      set.add("fence = fence");
    } else {
      set.add("fence = ?");
      values.add(lock.token());
    }
    StringJoiner where = bind(row, " AND ", values).add("fence <= ?");
    values.add(lock.token());
    String sql = "UPDATE " + checkName(table) + " SET " + set + " WHERE " + where;
    try (PreparedStatement statement = connection.prepareStatement(sql)) {
      for (int i = 0; i < values.size(); i++) {
        statement.setObject(i + 1, values.get(i));
      }
      int count = statement.executeUpdate();
      if (count < 0) {
        throw new SQLException(
            "the driver did not report whether %s %s was updated: roll back, and turn row counts on"
                .formatted(table, row));
      }
      if (count == 0) {
        throw new StaleTokenException(
            table + " " + row + " has a token above " + lock.token() + ", or does not exist");
      }
    }
  }

  private static StringJoiner bind(
      Map<String, ? extends @Nullable Object> columns,
      String separator,
      List<@Nullable Object> values) {
    var sql = new StringJoiner(separator);
    columns.forEach((column, value) -> {
      sql.add(checkName(column) + " = ?");
      values.add(value);
    });
    return sql;
  }

  private static String checkName(String name) {
    if (!NAME.matcher(name).matches()) {
      throw new IllegalArgumentException("not the name of a table or column: " + name);
    }
    return name;
  }
}
