package io.github.raftsman.spring;

import io.github.raftsman.Access;
import io.github.raftsman.LogLevel;
import java.nio.file.Path;
import java.time.Duration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.ConstructorBinding;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The properties {@code raftsman.*}. The first ones have the names of the variables that every Raftsman program reads, such as
 * {@code RAFTSMAN_ADDR}.
 *
 * @param addr the JobTrackers, with commas between; 127.0.0.1:5870 unless told
 * @param tls off, prefer or require; TLS if an address begins with https:// or a file is given, unless told
 * @param caFile the authorities that are trusted, in PEM; else those of Java
 * @param certFile what the application shows of itself, in PEM
 * @param keyFile the key of certFile, in PEM
 * @param token the application's token; better in a file
 * @param tokenFile the file with the application's token
 * @param client how jobs are submitted
 * @param tasktracker how jobs are executed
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
     * How jobs are submitted.
     *
     * @param nodeGroup the group of JobClients that the application belongs to; a FeedbackHandler bean hears its feedback
     * @param patience how long a call is repeated before it fails
     */
    public record Client(
            String nodeGroup, @DefaultValue("30s") Duration patience) {}

    /**
     * How jobs are executed.
     *
     * @param enabled whether the application executes jobs, if it has methods for that
     * @param nodeGroup whose jobs are executed
     * @param identity the TaskTracker's name, the same after a restart; the host's name and the process's id unless told
     * @param slots how many jobs run at a time
     * @param resultsDir where results outlive the process until the cluster has them
     * @param drainTimeout how long what runs may take to end when the application ends
     * @param bizLogLevel which lines go into the job log
     * @param blockedMax how many jobs may stay blocked after their run timeout before the TaskTracker fails; default: slots
     */
    public record Tasktracker(
            @DefaultValue("true") boolean enabled,
            @DefaultValue("default") String nodeGroup,
            String identity,
            @DefaultValue("4") int slots,
            Path resultsDir,
            @DefaultValue("25s") Duration drainTimeout,
            @DefaultValue("debug") LogLevel bizLogLevel,
            Integer blockedMax) {
        /** Binds the properties. */
        @ConstructorBinding
        public Tasktracker {}

        /** With the default for {@code blockedMax}. */
        public Tasktracker(
                boolean enabled,
                String nodeGroup,
                String identity,
                int slots,
                Path resultsDir,
                Duration drainTimeout,
                LogLevel bizLogLevel) {
            this(enabled, nodeGroup, identity, slots, resultsDir, drainTimeout, bizLogLevel, null);
        }
    }

    /** Omits the token, and the files in case one of them is a misplaced token. */
    @Override
    public String toString() {
        return "RaftsmanProperties[access=" + access() + ", client=" + client + ", tasktracker=" + tasktracker + "]";
    }

    Access access() {
        Access access = Access.fromEnvironment();
        if (isGiven(addr)) {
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
        return isGiven(token) ? access.token(token) : access;
    }

    private static boolean isGiven(String value) {
        return value != null && !value.isEmpty();
    }
}
