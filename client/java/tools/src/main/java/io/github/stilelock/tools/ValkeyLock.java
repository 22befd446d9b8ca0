package io.github.stilelock.tools;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.SetArgs;
import io.lettuce.core.SslOptions;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.IntegerOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import java.io.File;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.params.SetParams;

/** The fastest correct lock on Valkey 9: SET with NX and PX, and DELIFEQ. */
final class ValkeyLock {
  private static final byte[] DELIFEQ = "DELIFEQ".getBytes(StandardCharsets.US_ASCII);
  private static final String PROCESS = UUID.randomUUID() + "/";
  private static final AtomicLong ACQUIRES = new AtomicLong();

  private ValkeyLock() {}

  /** Returns what acquires and releases a key. Jedis lets a lone caller read its own answers. */
  static Speed.Block forOneCaller(String address, Duration lease) {
    var jedis = new Jedis(HostAndPort.from(address));
    SetParams options = SetParams.setParams().nx().px(lease.toMillis());
    return (key, work) -> {
      String value = newValue();
      String acquired = jedis.set(key, value, options);
      work.run();
      Object released = jedis.sendCommand(() -> DELIFEQ, key, value);
      check(key, acquired, released);
    };
  }

  /** Like {@link #forOneCaller}, but Lettuce pipelines the commands of all threads. */
  static Speed.Block forManyCallers(String address, Duration lease) {
    RedisCommands<String, String> lettuce = lettuceFor(address).connect().sync();
    SetArgs options = SetArgs.Builder.nx().px(lease);
    ProtocolKeyword release = () -> DELIFEQ;
    return (key, work) -> {
      String value = newValue();
      String acquired = lettuce.set(key, value, options);
      work.run();
      var arguments = new CommandArgs<>(StringCodec.UTF8).addKey(key).addValue(value);
      Long released = lettuce.dispatch(release, new IntegerOutput<>(StringCodec.UTF8), arguments);
      check(key, acquired, released);
    };
  }

  private static RedisClient lettuceFor(String address) {
    if (!address.contains("://")) {
      return RedisClient.create("redis://" + address);
    }
    var ca = new File(System.getenv("SSL_CERT_FILE"));
    SslOptions tls = SslOptions.builder().trustManager(ca).build();
    RedisClient client = RedisClient.create(address);
    client.setOptions(ClientOptions.builder().sslOptions(tls).build());
    return client;
  }

  private static String newValue() {
    return PROCESS + ACQUIRES.incrementAndGet();
  }

  private static void check(String key, String acquired, Object released) {
    if (!"OK".equals(acquired) || !Long.valueOf(1).equals(released)) {
      throw new IllegalStateException("another program holds " + key);
    }
  }
}
