package io.github.stilelock;

import static org.awaitility.Awaitility.await;

import java.lang.reflect.Method;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/**
 * Runs tests and their tasks on platform threads, or on virtual ones with {@code -Dstile.virtual}.
 */
final class Threads implements InvocationInterceptor {
  interface Body<T> {
    T call() throws Throwable;
  }

  record Task<T>(Thread thread, CompletableFuture<T> result) {
    /** Returns once the task blocks. */
    Task<T> waiting() {
      await().until(() -> thread.getState() == Thread.State.WAITING);
      return this;
    }

    T get() throws Exception {
      return result.get();
    }

    Throwable failure() throws Exception {
      return result.handle((value, error) -> error).get();
    }
  }

  static <T> Task<T> start(Body<T> body) {
    var result = new CompletableFuture<T>();
    Runnable task =
        () -> {
          try {
            result.complete(body.call());
          } catch (Throwable e) {
            result.completeExceptionally(e);
          }
        };
    Thread.Builder kind =
        Boolean.getBoolean("stile.virtual") ? Thread.ofVirtual() : Thread.ofPlatform();
    return new Task<>(kind.start(task), result);
  }

  @Override
  public void interceptTestMethod(
      Invocation<Void> test, ReflectiveInvocationContext<Method> method, ExtensionContext context)
      throws Throwable {
    Throwable failure = start(test::proceed).failure();
    if (failure != null) {
      throw failure;
    }
  }
}
