package io.github.stilelock.spring;

import java.lang.reflect.Method;
import java.util.List;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.util.ClassUtils;
import org.springframework.util.ObjectUtils;

/** Finds the init and destroy methods of a bean. Spring calls them without the bean's proxy. */
final class LifecycleMethods {
  /** By name, because the application may lack them. */
  private static final List<String> ANNOTATIONS =
      List.of(
          "jakarta.annotation.PostConstruct",
          "jakarta.annotation.PreDestroy",
          "javax.annotation.PostConstruct",
          "javax.annotation.PreDestroy");

  private LifecycleMethods() {}

  static boolean includes(Method method, Object bean, @Nullable AbstractBeanDefinition definition) {
    if (method.getParameterCount() > 0) {
      return false;
    }
    String name = method.getName();
    var annotations = MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY);
    return ANNOTATIONS.stream().anyMatch(annotations::isPresent)
        || (bean instanceof InitializingBean && name.equals("afterPropertiesSet"))
        || (bean instanceof DisposableBean && name.equals("destroy"))
        || (definition != null && isNamedBy(definition, bean, name));
  }

  private static boolean isNamedBy(AbstractBeanDefinition definition, Object bean, String name) {
    return ObjectUtils.containsElement(definition.getInitMethodNames(), name)
        || (!definition.isPrototype() && destroyMethods(definition, bean).contains(name));
  }

  /** Follows the rules by which Spring infers a destroy method. */
  private static List<String> destroyMethods(AbstractBeanDefinition definition, Object bean) {
    String[] names = definition.getDestroyMethodNames();
    boolean inferred = ObjectUtils.containsElement(names, AbstractBeanDefinition.INFER_METHOD);
    if (names != null && !inferred) {
      return List.of(names);
    }
    if (bean instanceof DisposableBean || !(inferred || bean instanceof AutoCloseable)) {
      return List.of();
    }
    return Stream.of("close", "shutdown")
        .filter(name -> ClassUtils.hasMethod(bean.getClass(), name))
        .limit(1)
        .toList();
  }
}
