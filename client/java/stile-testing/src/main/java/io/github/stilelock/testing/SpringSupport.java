package io.github.stilelock.testing;

import static org.springframework.core.env.StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Implements {@link StileTest} for Spring, which finds this class in {@code spring.factories}. */
final class SpringSupport implements ContextCustomizerFactory {
  private static final String NAME = "stileTestServer";

  static boolean injects(ParameterContext parameter, ExtensionContext context) {
    return new SpringExtension().supportsParameter(parameter, context);
  }

  static TestServer server(ExtensionContext context) {
    return SpringExtension.getApplicationContext(context).getBean(NAME, TestServer.class);
  }

  @Override
  public @Nullable ContextCustomizer createContextCustomizer(
      Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
    var settings = TestContextAnnotationUtils.findMergedAnnotation(testClass, StileTest.class);
    return settings == null ? null : new Customizer(settings.nodes(), List.of(settings.flags()));
  }

  /** Spring reuses a context for the classes whose customizers are equal. */
  private record Customizer(int nodes, List<String> flags) implements ContextCustomizer {
    @Override
    public void customizeContext(
        ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
      var beans = context.getBeanFactory();
      if (!beans.containsBean(NAME)) { // A parent context may have it.
        var server = new TestServer(nodes, flags.toArray(String[]::new));
        beans.registerSingleton(NAME, server);
        // Registered first, it is destroyed last: beans can still release their locks.
        ((DefaultSingletonBeanRegistry) beans).registerDisposableBean(NAME, server::close);
      }
      String addresses = ((TestServer) beans.getBean(NAME)).addresses();
      MutablePropertySources sources = context.getEnvironment().getPropertySources();
      sources.addFirst(new MapPropertySource(NAME, Map.of("stile.addresses", addresses)));
      hideVariables(sources);
    }

    /** Boot would bind the TLS and the secret of the developer's own servers to {@code stile.*}. */
    private static void hideVariables(MutablePropertySources sources) {
      String name = SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
      if (sources.get(name) instanceof MapPropertySource environment) {
        var variables = new HashMap<>(environment.getSource());
        if (variables.keySet().removeIf(variable -> variable.matches("(?i)STILE[_.].*"))) {
          sources.replace(name, new SystemEnvironmentPropertySource(name, variables));
        }
      }
    }
  }
}
