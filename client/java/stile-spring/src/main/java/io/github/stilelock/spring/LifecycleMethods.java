package io.github.stilelock.spring;

import java.lang.reflect.Method;
import java.util.List;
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

  static boolean isDeclared(
      Method method, Object bean, @Nullable AbstractBeanDefinition definition) {
    if (method.getParameterCount() > 0) {
      return false;
    }
    String name = method.getName();
    var annotations = MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY);
    return ANNOTATIONS.stream().anyMatch(annotations::isPresent)
        || (bean instanceof InitializingBean && name.equals("afterPropertiesSet"))
        || (bean instanceof DisposableBean && name.equals("destroy"))
        || (definition != null && isNamedBy(definition, name));
  }

  private static boolean isNamedBy(AbstractBeanDefinition definition, String name) {
    return ObjectUtils.containsElement(definition.getInitMethodNames(), name)
        || (!definition.isPrototype()
            && ObjectUtils.containsElement(definition.getDestroyMethodNames(), name));
  }

  /** Follows the rules by which Spring infers a destroy method. */
  static boolean isInferred(
      Method method, Object bean, @Nullable AbstractBeanDefinition definition) {
    if (definition == null || definition.isPrototype() || bean instanceof DisposableBean) {
      return false;
    }
    String[] names = definition.getDestroyMethodNames();
    boolean infers =
        names == null
            ? bean instanceof AutoCloseable
            : ObjectUtils.containsElement(names, AbstractBeanDefinition.INFER_METHOD);
    String name = ClassUtils.hasMethod(bean.getClass(), "close") ? "close" : "shutdown";
    return infers && method.getParameterCount() == 0 && method.getName().equals(name);
  }
}
