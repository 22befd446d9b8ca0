package io.github.stilelock.spring;

import static org.springframework.core.annotation.AnnotatedElementUtils.hasAnnotation;

import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.ResolvableType;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Finds the results of a {@link WithLock} method that stand for work after its return. */
final class LateWork {
  private static final String ADVICE =
      "wait for the result in the method, or use Stile.callLockedAsync";

  /** By name, because the application may have none of these libraries. */
  private static final Set<String> DEFERRED =
      Set.of(
          "java.util.concurrent.Callable",
          "java.util.concurrent.CompletionStage",
          "java.util.concurrent.Flow$Publisher",
          "java.util.concurrent.Future",
          "kotlin.sequences.Sequence",
          "kotlinx.coroutines.Job",
          "kotlinx.coroutines.flow.Flow",
          "org.reactivestreams.Publisher",
          "org.springframework.web.context.request.async.DeferredResult",
          "org.springframework.web.context.request.async.WebAsyncTask",
          "org.springframework.web.servlet.mvc.method.annotation.ResponseBodyEmitter",
          "org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody");

  private static final Set<String> HTTP_ENTITY = Set.of("org.springframework.http.HttpEntity");

  private enum Kind {
    VALUE,
    DEFERRED,
    HTTP_ENTITY
  }

  private static final ClassValue<Kind> KINDS =
      new ClassValue<>() {
        @Override
        protected Kind computeValue(Class<?> type) {
          boolean reactive = ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null;
          if (reactive || extendsAny(type, DEFERRED)) {
            return Kind.DEFERRED;
          }
          return extendsAny(type, HTTP_ENTITY) ? Kind.HTTP_ENTITY : Kind.VALUE;
        }
      };

  private LateWork() {}

  private static boolean extendsAny(@Nullable Class<?> type, Set<String> names) {
    return type != null
        && (names.contains(type.getName())
            || extendsAny(type.getSuperclass(), names)
            || Stream.of(type.getInterfaces()).anyMatch(each -> extendsAny(each, names)));
  }

  /** Refuses a method whose signature shows that its work outlasts the call. */
  static void checkSignature(Method method) {
    Class<?> type = method.getReturnType();
    boolean async =
        Future.class.isAssignableFrom(type)
            && (hasAnnotation(method, Async.class)
                || hasAnnotation(method.getDeclaringClass(), Async.class));
    boolean deferred =
        KotlinDetector.isSuspendingFunction(method)
            || isDeferred(ResolvableType.forMethodReturnType(method));
    Assert.isTrue(
        async || !deferred,
        "the method returns before its work ends, which the lock would not cover: " + ADVICE);
  }

  private static boolean isDeferred(ResolvableType type) {
    Kind kind = KINDS.get(type.toClass());
    Class<?> body = type.getGeneric(0).toClass();
    return kind == Kind.DEFERRED || (kind == Kind.HTTP_ENTITY && KINDS.get(body) == Kind.DEFERRED);
  }

  /** Returns whether the client holds the lock until this result is done. */
  static boolean isFuture(@Nullable Object result) {
    return result instanceof Future || result instanceof CompletionStage;
  }

  /**
   * Returns what the caller gets for a method's result. A stream is read to its end here, under the
   * lock.
   *
   * @throws IllegalStateException if the result is other work that the lock cannot cover
   */
  static @Nullable Object cover(@Nullable Object result, Method method, String name) {
    if (result == null || isFuture(result)) {
      return result;
    }
    if (result instanceof BaseStream<?, ?> stream) {
      BaseStream<?, ?> copy = copyOf(stream);
      if (!method.getReturnType().isInstance(copy)) {
        throw refusal(result, name);
      }
      return copy;
    }
    Object content = contentOf(result);
    if (content != null && !isDone(content) && KINDS.get(content.getClass()) == Kind.DEFERRED) {
      throw refusal(content, name);
    }
    return result;
  }

  private static boolean isDone(Object content) {
    return isFuture(content) && NestedFutures.asFuture(content).isDone();
  }

  private static @Nullable Object contentOf(Object result) {
    if (result instanceof Optional<?> optional) {
      return optional.orElse(null);
    }
    if (KINDS.get(result.getClass()) == Kind.HTTP_ENTITY) {
      Method getBody = ClassUtils.getMethod(result.getClass(), "getBody");
      return ReflectionUtils.invokeMethod(getBody, result);
    }
    return result;
  }

  private static @Nullable BaseStream<?, ?> copyOf(BaseStream<?, ?> stream) {
    try (stream) {
      if (stream instanceof Stream<?> objects) {
        return objects.toList().stream();
      }
      if (stream instanceof IntStream ints) {
        return Arrays.stream(ints.toArray());
      }
      if (stream instanceof LongStream longs) {
        return Arrays.stream(longs.toArray());
      }
      return stream instanceof DoubleStream doubles ? Arrays.stream(doubles.toArray()) : null;
    }
  }

  private static IllegalStateException refusal(Object work, String name) {
    return new IllegalStateException(
        "%s returned a %s, whose work the lock would not cover: %s"
            .formatted(name, work.getClass().getName(), ADVICE));
  }
}
