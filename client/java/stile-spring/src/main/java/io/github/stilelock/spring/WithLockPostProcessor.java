package io.github.stilelock.spring;

import static org.springframework.core.annotation.AnnotatedElementUtils.findMergedAnnotation;

import io.github.stilelock.Stile;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.framework.autoproxy.AbstractBeanFactoryAwareAdvisingPostProcessor;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.beans.factory.support.AbstractBeanFactory;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.function.SingletonSupplier;

/**
 * Applies {@link WithLock}, with the context's {@link Stile} bean. Boot registers it; other
 * contexts {@code @Import} it.
 */
@SuppressWarnings("serial")
public final class WithLockPostProcessor extends AbstractBeanFactoryAwareAdvisingPostProcessor
    implements SmartInitializingSingleton {
  private final Map<Method, LockedMethod> methods = new ConcurrentHashMap<>();
  private final Map<Class<?>, List<Method>> checked = new ConcurrentHashMap<>();
  private final HoldLimit.Times holdLimit;
  private ConfigurableListableBeanFactory beans;
  private SingletonSupplier<Stile> client;
  private ClientCloser closer;

  /** Creates the post-processor. */
  public WithLockPostProcessor() {
    this(HoldLimit.Times.DEFAULT);
  }

  /** Lets a test shorten the time that a lock is held for a transaction. */
  WithLockPostProcessor(HoldLimit.Times holdLimit) {
    this.holdLimit = holdLimit;
    // The advice goes before that of a transaction, whatever its order. @Async and @Scheduled are
    // processed later, and so call the advice.
    setBeforeExistingAdvisors(true);
    setOrder(LOWEST_PRECEDENCE - 10);
    setProxyTargetClass(true);
    advisor =
        new DefaultPointcutAdvisor(
            new AnnotationMatchingPointcut(null, WithLock.class, true),
            (MethodInterceptor) this::invoke);
  }

  @Override
  public void setBeanFactory(BeanFactory factory) {
    super.setBeanFactory(factory);
    beans = (ConfigurableListableBeanFactory) factory;
    client = SingletonSupplier.of(() -> beans.getBean(Stile.class));
    closer = ClientCloser.addTo((AbstractBeanFactory) factory);
    if (LockedMethod.HAS_TRANSACTIONS) {
      DirectBlocks.watch();
    }
  }

  /** Reaches the lazy beans and the transaction managers that this post-processor has not seen. */
  @Override
  public void afterSingletonsInstantiated() {
    OpenInView.check(beans, methods.keySet());
    if (LockedMethod.HAS_TRANSACTIONS) {
      CommitCheck.addToAll(beans);
    }
  }

  /**
   * Refuses a locked init or destroy method before Spring has run it. A destroy method that Spring
   * only infers gets a warning, because the application may have written it for its own calls.
   */
  @Override
  public Object postProcessBeforeInitialization(Object bean, String beanName) {
    for (Method method : lockedMethodsOf(targetClassOf(bean))) {
      if (LifecycleMethods.isDeclared(method, bean, definitionOf(beanName))) {
        throw new IllegalStateException(
            LockedMethod.describe(method, findMergedAnnotation(method, WithLock.class))
                + ": Spring calls an init or destroy method without the proxy, and so without the"
                + " lock: use Stile.runLocked in the method, or move the work to another bean");
      }
      if (LifecycleMethods.isInferred(method, bean, definitionOf(beanName))) {
        locked(method)
            .warnOnce(
                "is also called by Spring when it destroys the bean, and then without the lock:"
                    + " rename the method, or declare the bean with @Bean(destroyMethod = \"\")");
      }
    }
    return bean;
  }

  private static Class<?> targetClassOf(Object bean) {
    return ClassUtils.getUserClass(AopProxyUtils.ultimateTargetClass(bean));
  }

  private @Nullable AbstractBeanDefinition definitionOf(String beanName) {
    return beans.containsBeanDefinition(beanName)
            && beans.getMergedBeanDefinition(beanName) instanceof AbstractBeanDefinition definition
        ? definition
        : null;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String beanName) {
    if (LockedMethod.HAS_TRANSACTIONS) {
      CommitCheck.addTo(bean);
    }
    check(targetClassOf(bean), beanName);
    if (Proxy.isProxyClass(bean.getClass())) {
      for (Class<?> type : bean.getClass().getInterfaces()) {
        check(type, beanName);
      }
    }
    return super.postProcessAfterInitialization(bean, beanName);
  }

  private void check(Class<?> type, String beanName) {
    if (!lockedMethodsOf(type).isEmpty()) {
      closer.waitFor(beanName);
    }
  }

  /** Checks the methods of a type, once, and returns those that have the annotation. */
  private List<Method> lockedMethodsOf(Class<?> type) {
    if (Proxy.isProxyClass(type) || !AnnotationUtils.isCandidateClass(type, WithLock.class)) {
      return List.of();
    }
    List<Method> known = checked.get(type);
    if (known != null) {
      return known;
    }
    var found = new ArrayList<Method>();
    for (Method method :
        ReflectionUtils.getUniqueDeclaredMethods(type, ReflectionUtils.USER_DECLARED_METHODS)) {
      WithLock settings = findMergedAnnotation(method, WithLock.class);
      if (settings != null) {
        check(type, method, LockedMethod.describe(method, settings));
        found.add(method);
      } else if (findMergedAnnotation(method, MaxHold.class) != null) {
        throw new IllegalStateException(
            "@MaxHold on %s has no lock to limit: add @WithLock"
                .formatted(ClassUtils.getQualifiedMethodName(method)));
      } else if (findMergedAnnotation(method, SkipIfBusy.class) != null) {
        throw new IllegalStateException(
            "@SkipIfBusy on %s has no lock to try: add @WithLock"
                .formatted(ClassUtils.getQualifiedMethodName(method)));
      }
    }
    checked.put(type, found);
    return found;
  }

  private void check(Class<?> type, Method method, String name) {
    int modifiers = method.getModifiers();
    boolean visible =
        (modifiers & (Modifier.PUBLIC | Modifier.PROTECTED)) != 0
            || method.getDeclaringClass().getPackageName().equals(type.getPackageName());
    Assert.state(
        visible
            && (modifiers & (Modifier.PRIVATE | Modifier.STATIC | Modifier.FINAL)) == 0
            && !Modifier.isFinal(type.getModifiers()),
        name
            + ": a proxy cannot override the method: make it public and not static, and neither it"
            + " nor its class final");
    Assert.state(
        BeanFactoryUtils.beanNamesForTypeIncludingAncestors(beans, Stile.class, true, false).length
            > 0,
        name + ": there is no Stile bean: define one, or remove stile.enabled=false");
    locked(method);
  }

  private LockedMethod locked(Method method) {
    return methods.computeIfAbsent(
        method,
        it -> new LockedMethod(it, findMergedAnnotation(it, WithLock.class), beans, holdLimit));
  }

  private @Nullable Object invoke(MethodInvocation call) throws Throwable {
    Method method = call.getMethod();
    if (call.getThis() != null) {
      Class<?> type = AopProxyUtils.ultimateTargetClass(call.getThis());
      Method specific = AopUtils.getMostSpecificMethod(method, type);
      // A repository has the annotation on an interface that its target does not implement.
      if (!Proxy.isProxyClass(type) && findMergedAnnotation(specific, WithLock.class) != null) {
        method = specific;
      }
    }
    return locked(method).call(client.obtain(), call);
  }
}
