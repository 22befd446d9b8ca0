/** The client of Stile, a lock server with fair queues and fencing tokens. */
@SuppressWarnings("module") // The adapters are built later.
module io.github.stilelock {
  requires transitive java.sql;
  requires static org.jspecify;

  exports io.github.stilelock;
  exports io.github.stilelock.jdbc;
  exports io.github.stilelock.internal.driver to
      io.github.stilelock.shedlock,
      io.github.stilelock.spring;
}
