package io.github.raftsman.spring;

import io.github.raftsman.Access;
import io.github.raftsman.LogLevel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The {@code raftsman.*} properties. The connection properties are named after the environment variables that every
 * Raftsman program reads, such as {@code RAFTSMAN_ADDR}.
 *
 * @param addr comma-separated JobTracker addresses; default: 127.0.0.1:5870
 * @param tls off, prefer or require; by default TLS is required if an address starts with https:// or a CA or
 *     certificate file is set
 * @param caFile PEM file with the trusted CA certificates; default: the JVM's trust store
 * @param certFile PEM file with the client certificate for mutual TLS
 * @param keyFile PEM file with the private key of the client certificate
 * @param token the API token; prefer a token file
 * @param tokenFile file that contains the API token; takes precedence over the token property
 * @param client settings for submitting jobs
 * @param tasktracker settings for executing jobs
 */
@ConfigurationProperties("raftsman")
public record RaftsmanProperties(
        String addr,
        Access.TlsMode tls,
        Path caFile,
        Path certFile,
        Path keyFile,
        String token,
        Path tokenFile,
        @DefaultValue Client client,
        @DefaultValue Tasktracker tasktracker) {

    /**
     * Settings for submitting jobs.
     *
     * @param nodeGroup the application's node group of JobClients, whose feedback a FeedbackHandler bean receives;
     *     default: none
     * @param requestTimeout how long a request is retried before it fails; default: 30 s
     */
    public record Client(
            String nodeGroup, @DefaultValue("30s") Duration requestTimeout) {}

    /**
     * Settings for executing jobs.
     *
     * @param enabled whether the application executes jobs if it has runner methods; default: true
     * @param nodeGroup the node group whose jobs are executed; default: "default"
     * @param identity the TaskTracker's name, which should stay the same across restarts; default: the host name and
     *     process id
     * @param concurrency the maximum number of concurrent executions; default: 4
     * @param resultsDir directory that stores results until the cluster acknowledges them; by default they are held
     *     only in memory
     * @param drainTimeout how long running jobs may take to finish during shutdown; default: 25 s
     * @param bizLogLevel the minimum severity of lines that are written to the job log; default: debug
     * @param blockedMax how many jobs may stay blocked after their run timeout before the TaskTracker fails; default:
     *     the concurrency
     * @param labels the labels that the TaskTracker offers to jobs that require them; default: none
     */
    public record Tasktracker(
            @DefaultValue("true") boolean enabled,
            @DefaultValue("default") String nodeGroup,
            String identity,
            @DefaultValue("4") int concurrency,
            Path resultsDir,
            @DefaultValue("25s") Duration drainTimeout,
            @DefaultValue("debug") LogLevel bizLogLevel,
            Integer blockedMax,
            Map<String, String> labels) {
        /** Replaces missing labels with an empty map. */
        public Tasktracker {
            labels = labels != null ? labels : Map.of();
        }
    }

    /** Omits the token, and the files in case one of them is a misplaced token. */
    @Override
    public String toString() {
        return "RaftsmanProperties[access=" + access() + ", client=" + client + ", tasktracker=" + tasktracker + "]";
    }

    /**
     * Returns how to reach the cluster, for a client that the application builds itself.
     *
     * @return the addresses, the token and the TLS settings
     */
    public Access access() {
        Access access = Access.fromEnvironment();
        if (isSet(addr)) {
            access = access.addresses(addr);
        }
        if (tls != null) {
            access = access.tls(tls);
        }
        if (caFile != null) {
            access = access.caFile(caFile);
        }
        if (certFile != null) {
            access = access.certificate(certFile, keyFile);
        }
        if (tokenFile != null) {
            return access.tokenFile(tokenFile);
        }
        return isSet(token) ? access.token(token) : access;
    }

    private static boolean isSet(String value) {
        return value != null && !value.isEmpty();
    }
}
