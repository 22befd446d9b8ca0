package io.github.stilelock.spring;

import java.util.UUID;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/** An application with two databases, for the tests of locks in transactions. */
@EnableTransactionManagement
@Import(Bank.Accounts.class)
class Bank {
  static final String KEY = "account";

  private final DataSource accounts = newDatabase();

  private static DataSource newDatabase() {
    String url = "jdbc:h2:mem:%s;DB_CLOSE_DELAY=-1;LOCK_TIMEOUT=60000".formatted(UUID.randomUUID());
    return new DriverManagerDataSource(url);
  }

  @Bean
  JdbcTemplate sql() {
    var sql = new JdbcTemplate(accounts);
    sql.execute("CREATE TABLE account AS SELECT 0 AS balance");
    return sql;
  }

  @Bean
  @Primary
  PlatformTransactionManager transactions() {
    return new DataSourceTransactionManager(accounts);
  }

  @Bean
  PlatformTransactionManager archive() {
    return new DataSourceTransactionManager(newDatabase());
  }

  static class Accounts {
    private final JdbcTemplate sql;

    Accounts(JdbcTemplate sql) {
      this.sql = sql;
    }

    void reset() {
      sql.update("UPDATE account SET balance = 0");
    }

    int balance() {
      return sql.queryForObject("SELECT balance FROM account", int.class);
    }

    /** Returns the token. */
    @WithLock(key = "'account'")
    @Transactional(timeoutString = "${bank.timeout:100}")
    long deposit() {
      sql.update("UPDATE account SET balance = ?", balance() + 1);
      return CurrentLock.get().token();
    }

    @WithLock(key = "#key")
    Object call(String key, Supplier<?> work) {
      return work.get();
    }

    @WithLock(key = "#key", waitFor = "1s")
    Object callWithinASecond(String key) {
      return key;
    }

    @WithLock(key = "'account'")
    @SkipIfBusy
    Long tokenIfFree() {
      return CurrentLock.get().token();
    }

    @WithLock(key = "'account'")
    @MaxHold("1s")
    void sleep(long millis) throws InterruptedException {
      Thread.sleep(millis);
    }

    @WithLock(key = "'account'")
    @Transactional(readOnly = true)
    void read() {}

    @WithLock(key = "'account'")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    void inOwnTransaction() {}

    @WithLock(key = "'account'")
    @Transactional(propagation = Propagation.NOT_SUPPORTED)
    void outsideTransaction() {}

    @WithLock(key = "'account'")
    @Transactional("archive")
    void archive() {}
  }
}
