/** The client of Stile, a lock server with fair queues and fencing tokens. */
module io.github.stilelock {
  requires transitive java.sql;
  requires static org.jspecify;

  exports io.github.stilelock;
  exports io.github.stilelock.jdbc;
}
