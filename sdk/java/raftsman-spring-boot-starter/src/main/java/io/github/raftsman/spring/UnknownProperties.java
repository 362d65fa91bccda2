package io.github.raftsman.spring;

import static java.util.stream.Collectors.joining;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName.Form;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * Fails the startup if a {@code raftsman.*} property is unknown. Its default would apply otherwise, and a worker could
 * serve the wrong node group. This runs before any bean is created, also if beans are lazy.
 */
final class UnknownProperties implements BeanFactoryPostProcessor {
    private record Section(String prefix, String names) {
        Stream<ConfigurationPropertyName> properties() {
            return Arrays.stream(names.split(", ")).map(name -> ConfigurationPropertyName.of(prefix + '.' + name));
        }
    }

    private static final List<Section> SECTIONS = List.of(
            new Section("raftsman", "addr, ca-file, cert-file, key-file, tls, token, token-file"),
            new Section("raftsman.client", "node-group, outbox, request-timeout"),
            new Section(
                    "raftsman.tasktracker",
                    "affects-liveness, biz-log-level, blocked-max, checkpoints-in-transaction, concurrency, copy-logs,"
                            + " drain-timeout, enabled, enforce-at-most-once, groups, health-address, identity, labels,"
                            + " node-group, prune-after, register-schedules, reject-lossy-values,"
                            + " reject-missing-fields, results-dir, retry-undecodable, schedule-set, wait-for-ready"));

    static final List<ConfigurationPropertyName> KNOWN =
            SECTIONS.stream().flatMap(Section::properties).toList();

    /** The application chooses the names below these properties. */
    private static final List<ConfigurationPropertyName> MAPS = List.of(
            ConfigurationPropertyName.of("raftsman.tasktracker.groups"),
            ConfigurationPropertyName.of("raftsman.tasktracker.labels"));

    /** Other programs share the environment and the system properties, so only the starter's sections are checked. */
    private static final Pattern STARTER_SECTION = Pattern.compile("(?i)raftsman[._](client|tasktracker)[._].+");

    /** The variables of Kubernetes for a service such as raftsman-client, and those of the built-in TaskTracker. */
    private static final Pattern FOREIGN_VARIABLE =
            Pattern.compile(".+_(SERVICE_(HOST|PORT.*)|PORT(_[0-9]+_.+)?)|RAFTSMAN_TASKTRACKER_(HTTP|TOKEN)");

    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory beans) {
        Set<String> unknown = new TreeSet<>();
        for (PropertySource<?> source :
                beans.getBean(ConfigurableEnvironment.class).getPropertySources()) {
            if (source instanceof EnumerablePropertySource<?> names) {
                Arrays.stream(names.getPropertyNames())
                        .filter(name -> isUnknown(name, source))
                        .forEach(name -> unknown.add(name + " (in " + source.getName() + ")"));
            }
        }
        if (!unknown.isEmpty()) {
            throw new IllegalStateException("unknown property " + String.join(", ", unknown)
                    + "; correct or remove it. These properties exist:"
                    + SECTIONS.stream()
                            .map(section -> "\n  " + section.prefix() + ": " + section.names())
                            .collect(joining()));
        }
    }

    private static boolean isUnknown(String name, PropertySource<?> source) {
        if (source instanceof SystemEnvironmentPropertySource) {
            return STARTER_SECTION.matcher(name).matches()
                    && !FOREIGN_VARIABLE.matcher(name).matches()
                    && !isKnownVariable(name);
        }
        if (source.getName().equals(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)
                && !STARTER_SECTION.matcher(name).matches()) {
            return false;
        }
        ConfigurationPropertyName property = ConfigurationPropertyName.adapt(name, '.');
        // An empty section of a YAML file is a property too.
        return !property.isEmpty()
                && property.getElement(0, Form.UNIFORM).equals("raftsman")
                && KNOWN.stream().noneMatch(known -> known.equals(property) || property.isAncestorOf(known))
                && MAPS.stream().noneMatch(map -> map.isAncestorOf(property));
    }

    /** A variable can spell node-group as NODEGROUP or as NODE_GROUP. */
    private static boolean isKnownVariable(String variable) {
        ConfigurationPropertyName property = ConfigurationPropertyName.adapt(variable.replace('_', '.'), '.');
        return MAPS.stream().anyMatch(map -> map.isAncestorOf(property))
                || KNOWN.stream()
                        .anyMatch(known -> known.equals(property)
                                || ConfigurationPropertyName.of(known.toString().replace('-', '.'))
                                        .equals(property));
    }
}
