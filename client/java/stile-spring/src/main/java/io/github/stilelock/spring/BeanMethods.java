package io.github.stilelock.spring;

import static org.springframework.core.annotation.AnnotatedElementUtils.hasAnnotation;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import org.springframework.context.annotation.Bean;
import org.springframework.core.ResolvableType;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Finds a {@code @Bean} method whose {@link WithLock} seems to be meant for its lambda. */
final class BeanMethods {
  private BeanMethods() {}

  static void check(Method method) {
    Class<?> type = method.getReturnType();
    boolean makesLambda = hasAnnotation(method, Bean.class) && isFunctional(type);
    Assert.isTrue(
        !makesLambda,
        () ->
            ("this locks only the creation of the %s, and not its calls: use Stile.runLocked in the"
                    + " lambda, or put @WithLock on the method of a class")
                .formatted(type.getSimpleName()));
  }

  /** As in the Java language, the annotation {@code @FunctionalInterface} is not needed. */
  private static boolean isFunctional(Class<?> type) {
    if (!type.isInterface() || type.isSealed()) {
      return false;
    }
    var signatures = new HashSet<List<Object>>();
    for (Method method : type.getMethods()) {
      boolean isOfObject =
          ClassUtils.hasMethod(Object.class, method.getName(), method.getParameterTypes());
      if (Modifier.isAbstract(method.getModifiers()) && !isOfObject) {
        signatures.add(signatureOf(method, type));
      }
    }
    return signatures.size() == 1;
  }

  private static List<Object> signatureOf(Method method, Class<?> type) {
    var signature = new ArrayList<Object>();
    signature.add(method.getName());
    for (int i = 0; i < method.getParameterCount(); i++) {
      signature.add(ResolvableType.forMethodParameter(method, i, type).toClass());
    }
    return signature;
  }
}
