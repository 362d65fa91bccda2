package io.github.raftsman.spring;

import java.util.List;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.core.env.Environment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/**
 * Names the right property for those that are spelled as in other libraries. It only warns, because an application that
 * has such a property has always started.
 */
final class GuessedProperties {
    private static final Log LOG = LogFactory.getLog(GuessedProperties.class);
    private static final List<String> PREFIXES =
            List.of("raftsman.", "raftsman.client.", "raftsman.tasktracker.", "raftsman.worker.");

    private record Guess(String advice, String... names) {}

    private static final List<Guess> GUESSES = List.of(
            new Guess("raftsman.tasktracker.node-group", "queue", "queue-name", "group", "node-group"),
            new Guess("raftsman.tasktracker.groups.NAME.concurrency", "queues", "node-groups", "groups"),
            new Guess(
                    "raftsman.tasktracker.concurrency, the number of jobs that run at a time",
                    "concurrency",
                    "slots",
                    "threads",
                    "work-threads",
                    "workers",
                    "max-workers",
                    "processes",
                    "pool-size"),
            new Guess(
                    "raftsman.tasktracker.drain-timeout, with a unit as in 25s",
                    "drain-timeout",
                    "shutdown-timeout",
                    "stop-timeout",
                    "grace-period"),
            new Guess(
                    "raftsman.addr, a comma-separated list of host:port", "address", "addresses", "url", "connection"),
            new Guess(
                    "retries in @JobRunnerItem, which does not count the first execution",
                    "retries",
                    "max-retries",
                    "attempts",
                    "max-attempts"),
            new Guess("timeout in @JobRunnerItem, with a unit as in 5m", "job-timeout", "time-limit", "run-timeout"));

    private static final Set<String> REAL = Set.of(
            "raftsman.client.node-group",
            "raftsman.tasktracker.node-group",
            "raftsman.tasktracker.groups",
            "raftsman.tasktracker.concurrency",
            "raftsman.tasktracker.drain-timeout");

    private GuessedProperties() {}

    static void warn(Environment environment) {
        for (ConfigurationPropertySource source : ConfigurationPropertySources.get(environment)) {
            // Variables such as RAFTSMAN_CONCURRENCY can be meant for a placeholder or for another program.
            if (!(source.getUnderlyingSource() instanceof SystemEnvironmentPropertySource)) {
                GUESSES.forEach(guess -> warn(source, guess));
            }
        }
    }

    private static void warn(ConfigurationPropertySource source, Guess guess) {
        for (String prefix : PREFIXES) {
            for (String name : guess.names()) {
                ConfigurationPropertyName property = ConfigurationPropertyName.of(prefix + name);
                boolean isSet = source.getConfigurationProperty(property) != null
                        || source.containsDescendantOf(property) == ConfigurationPropertyState.PRESENT;
                if (isSet && !REAL.contains(prefix + name)) {
                    LOG.warn("Raftsman ignores the property " + property + "; use " + guess.advice());
                }
            }
        }
    }
}
