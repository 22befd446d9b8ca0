package io.github.stilelock.spring;

import static org.springframework.context.support.AbstractApplicationContext.LIFECYCLE_PROCESSOR_BEAN_NAME;

import io.github.stilelock.Stile;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.support.AbstractBeanFactory;
import org.springframework.beans.factory.support.MergedBeanDefinitionPostProcessor;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.Lifecycle;

/**
 * Keeps the {@link Stile} beans open until Spring has destroyed the beans with {@link WithLock},
 * which may still use a lock or wait for locked work: SPEC.md 13.31.
 *
 * <p>To register those beans as dependents of the client would change their order, because Spring
 * destroys the dependents of a bean out of turn. So only the client's {@code close} is put off. It
 * is put off no further, because it interrupts work that may need the remaining beans to stop.
 */
final class ClientCloser
    implements MergedBeanDefinitionPostProcessor, DestructionAwareBeanPostProcessor {
  private static final String LAST = ClientCloser.class.getName();
  private static final String AFTER_LOCKING_BEANS = LAST + ".afterLockingBeans";

  private final AbstractBeanFactory beans;
  private final Set<String> clientNames = ConcurrentHashMap.newKeySet();
  private final Queue<Stile> waiting = new ConcurrentLinkedQueue<>();
  private volatile boolean hasLockingBeans;

  private ClientCloser(AbstractBeanFactory beans) {
    this.beans = beans;
  }

  /** Must be called before the application's beans exist. */
  static ClientCloser addTo(AbstractBeanFactory beans) {
    var closer = new ClientCloser(beans);
    beans.addBeanPostProcessor(closer);
    // A prototype that a destroy method creates comes too late for AFTER_LOCKING_BEANS.
    beans.registerDisposableBean(LAST, closer::closeWaiting);
    return closer;
  }

  /**
   * Notes a bean with {@link WithLock} that Spring is creating. Spring destroys names in the
   * reverse order of their first registration, so this one has its turn after all such beans.
   */
  void waitFor(String lockingBean) {
    hasLockingBeans = true;
    beans.registerDisposableBean(AFTER_LOCKING_BEANS, this::closeWaiting);
    // This reaches the older beans that have got this one lazily.
    beans.registerDependentBean(AFTER_LOCKING_BEANS, lockingBean);
  }

  private void closeWaiting() {
    hasLockingBeans = false;
    waiting.forEach(Stile::close);
    waiting.clear();
  }

  /** Takes over the call of {@code close}, unless the application has turned that call off. */
  @Override
  public void postProcessMergedBeanDefinition(
      RootBeanDefinition definition, Class<?> type, String name) {
    boolean springCloses = !"".equals(definition.getDestroyMethodName());
    if (type == Stile.class && definition.isSingleton() && springCloses) {
      definition.registerExternallyManagedDestroyMethod("close");
      clientNames.add(name);
    }
  }

  @Override
  public boolean requiresDestruction(Object bean) {
    return bean instanceof Stile
        || (bean instanceof FactoryBean<?> factory && factory.getObjectType() == Stile.class);
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    // A running application has removed only this one bean.
    boolean isEarly = hasLockingBeans && !isApplicationRunning();
    if (bean instanceof Stile client && clientNames.contains(name)) {
      if (isEarly) {
        waiting.add(client);
      } else {
        client.close();
      }
    } else if (isEarly && beans.containsSingleton(name)) {
      // The application closes this client itself, and that can't be put off.
      beans.destroySingleton(AFTER_LOCKING_BEANS);
    }
  }

  /** This is false after a failed start too, which has no {@code ContextClosedEvent}. */
  private boolean isApplicationRunning() {
    return beans.getSingleton(LIFECYCLE_PROCESSOR_BEAN_NAME) instanceof Lifecycle application
        && application.isRunning();
  }
}
