package io.github.stilelock.spring;

import static org.springframework.context.support.AbstractApplicationContext.LIFECYCLE_PROCESSOR_BEAN_NAME;

import io.github.stilelock.Stile;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.beans.factory.support.AbstractBeanFactory;
import org.springframework.beans.factory.support.MergedBeanDefinitionPostProcessor;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.Lifecycle;

/**
 * Closes the {@link Stile} beans after Spring has destroyed the application's beans, any of which
 * may still use a lock or wait for locked work: SPEC.md 13.31.
 *
 * <p>To register those beans as dependents of the client would change their order, because Spring
 * destroys the dependents of a bean out of turn. So only the client's {@code close} is put off.
 */
final class ClientCloser
    implements MergedBeanDefinitionPostProcessor, DestructionAwareBeanPostProcessor {
  private static final String NAME = ClientCloser.class.getName();

  private final ConfigurableListableBeanFactory beans;
  private final Set<String> clientNames = ConcurrentHashMap.newKeySet();
  private final Queue<Stile> destroyed = new ConcurrentLinkedQueue<>();

  private ClientCloser(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  /** Must be called before the application's beans exist: Spring destroys in reverse order. */
  static void addTo(ConfigurableListableBeanFactory beans) {
    if (beans instanceof AbstractBeanFactory factory
        && factory.getBeanPostProcessors().stream().noneMatch(ClientCloser.class::isInstance)) {
      var closer = new ClientCloser(beans);
      beans.addBeanPostProcessor(closer);
      factory.registerDisposableBean(NAME, () -> closer.destroyed.forEach(Stile::close));
    }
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
    return bean instanceof Stile;
  }

  @Override
  public void postProcessBeforeDestruction(Object bean, String name) {
    if (!(bean instanceof Stile client && clientNames.contains(name))) {
      return;
    }
    if (isApplicationRunning()) {
      client.close(); // The application has removed this one bean.
    } else {
      destroyed.add(client);
    }
  }

  /** This is false after a failed start too, which has no {@code ContextClosedEvent}. */
  private boolean isApplicationRunning() {
    return beans.getSingleton(LIFECYCLE_PROCESSOR_BEAN_NAME) instanceof Lifecycle application
        && application.isRunning();
  }
}
