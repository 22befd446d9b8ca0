package io.github.stilelock;

import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.internal.machine.Machine;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Raises one error in a client, before or after a use of one of its machine's collections. Every
 * step uses those many times, so the client needs no hook for this.
 */
final class Faults {
  private final AtomicLong pointsLeft = new AtomicLong(-1);
  private final Throwable error;

  Faults(Stile client, Throwable error) throws ReflectiveOperationException {
    this.error = error;
    Driver driver = driverOf(client);
    var machine = (Machine) field(Driver.class, "machine").get(driver);
    var wrapped = new CompletableFuture<Void>();
    driver.execute(now -> {
      List.of(machine, machine.effects).forEach(this::wrapCollections);
      wrapped.complete(null);
    });
    wrapped.join();
  }

  static Driver driverOf(Stile client) throws ReflectiveOperationException {
    return (Driver) field(Stile.class, "driver").get(client);
  }

  static Field field(Class<?> owner, String name) throws NoSuchFieldException {
    Field field = owner.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }

  void raiseAfter(long points) {
    pointsLeft.set(points);
  }

  private void passPoint() throws Throwable {
    if (pointsLeft.getAndDecrement() == 0) {
      throw error;
    }
  }

  private void wrapCollections(Object owner) {
    for (Field field : owner.getClass().getDeclaredFields()) {
      Class<?> type = field.getType();
      if (Collection.class.isAssignableFrom(type) || type == Map.class) {
        wrap(owner, field);
      }
    }
  }

  private void wrap(Object owner, Field field) {
    try {
      field.setAccessible(true);
      Object collection = field.get(owner);
      InvocationHandler handler =
          (proxy, method, arguments) -> {
            passPoint();
            Object result = method.invoke(collection, arguments);
            passPoint();
            return result;
          };
      Class<?>[] types = {field.getType()};
      field.set(owner, Proxy.newProxyInstance(getClass().getClassLoader(), types, handler));
    } catch (IllegalAccessException e) {
      throw new AssertionError(e);
    }
  }
}
