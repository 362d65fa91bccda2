package io.github.raftsman;

import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.Objects;

/**
 * Where the JobTrackers are and how to speak to them. What is not told is read from the environment:
 *
 * <table>
 * <caption>Variables</caption>
 * <tr><td>{@code RAFTSMAN_ADDR}</td><td>the JobTrackers, with commas between; {@code 127.0.0.1:5870} unless set</td></tr>
 * <tr><td>{@code RAFTSMAN_TLS}</td><td>{@code off}, {@code prefer} or {@code require}</td></tr>
 * <tr><td>{@code RAFTSMAN_CA_FILE}</td><td>the authorities that are trusted, in PEM; else those of Java</td></tr>
 * <tr><td>{@code RAFTSMAN_CERT_FILE}, {@code RAFTSMAN_KEY_FILE}</td><td>what this program shows of itself, in PEM</td></tr>
 * <tr><td>{@code RAFTSMAN_TOKEN_FILE}, {@code RAFTSMAN_TOKEN}</td><td>its token</td></tr>
 * </table>
 *
 * <p>An access never changes: each method gives a changed copy.
 */
public final class Access {
    final String addresses;
    final TlsMode tls;
    final Path caFile;
    final Path certFile;
    final Path keyFile;
    final String token;
    final Path tokenFile;

    private Access(
            String addresses, TlsMode tls, Path caFile, Path certFile, Path keyFile, String token, Path tokenFile) {
        this.addresses = addresses;
        this.tls = tls;
        this.caFile = caFile;
        this.certFile = certFile;
        this.keyFile = keyFile;
        this.token = token;
        this.tokenFile = tokenFile;
    }

    /** Whether the JobTrackers are called in TLS. */
    public enum TlsMode {
        /** In plain text. */
        OFF,
        /** In TLS, or in plain text where the other side speaks no TLS: for the time in which a cluster changes over. */
        PREFER,
        /** In TLS. */
        REQUIRE
    }

    /**
     * As the environment says.
     *
     * @return an access
     */
    public static Access fromEnvironment() {
        return new Access(null, null, null, null, null, null, null);
    }

    /**
     * Names the JobTrackers.
     *
     * @param addresses such as {@code n1:5870,n2:5870}; {@code https://n1:5870} means TLS
     * @return the changed copy
     */
    public Access addresses(String addresses) {
        return new Access(
                Objects.requireNonNull(addresses, "addresses"), tls, caFile, certFile, keyFile, token, tokenFile);
    }

    /**
     * Says whether to speak TLS.
     *
     * @param mode unless told it is TLS if an address begins with {@code https://} or a file is given
     * @return the changed copy
     */
    public Access tls(TlsMode mode) {
        return new Access(addresses, mode, caFile, certFile, keyFile, token, tokenFile);
    }

    /**
     * Says whom to trust.
     *
     * @param file certificates of authorities, in PEM
     * @return the changed copy
     */
    public Access caFile(Path file) {
        return new Access(addresses, tls, file, certFile, keyFile, token, tokenFile);
    }

    /**
     * Says what this program shows of itself, if JobTrackers want to see it.
     *
     * @param certificate in PEM
     * @param key in PEM
     * @return the changed copy
     */
    public Access certificate(Path certificate, Path key) {
        return new Access(addresses, tls, caFile, certificate, key, token, tokenFile);
    }

    /**
     * Gives this program's token.
     *
     * @param token never sent in plain text beyond this machine
     * @return the changed copy
     */
    public Access token(String token) {
        return new Access(addresses, tls, caFile, certFile, keyFile, token, null);
    }

    /**
     * Names the file with this program's token.
     *
     * @param file read again for each connection, so a new token needs no restart
     * @return the changed copy
     */
    public Access tokenFile(Path file) {
        return new Access(addresses, tls, caFile, certFile, keyFile, null, file);
    }

    /** With what the environment says where nothing was told. */
    Access complete(Environment environment) {
        String addresses = this.addresses != null ? this.addresses : environment.get("RAFTSMAN_ADDR");
        boolean shows = certFile != null || keyFile != null;
        boolean hasToken = token != null || tokenFile != null;
        Path tokenFile = hasToken ? this.tokenFile : path(environment, "RAFTSMAN_TOKEN_FILE");
        return new Access(
                addresses != null ? addresses : "127.0.0.1:5870",
                tls != null ? tls : mode(environment.get("RAFTSMAN_TLS")),
                caFile != null ? caFile : path(environment, "RAFTSMAN_CA_FILE"),
                shows ? certFile : path(environment, "RAFTSMAN_CERT_FILE"),
                shows ? keyFile : path(environment, "RAFTSMAN_KEY_FILE"),
                hasToken || tokenFile != null ? token : environment.get("RAFTSMAN_TOKEN"),
                tokenFile);
    }

    private static Path path(Environment environment, String name) {
        String value = environment.get(name);
        return value == null ? null : Paths.get(value);
    }

    private static TlsMode mode(String word) {
        if (word == null) {
            return null;
        }
        for (TlsMode mode : TlsMode.values()) {
            if (mode.name().toLowerCase(java.util.Locale.ROOT).equals(word)) {
                return mode;
            }
        }
        throw new SettingException("RAFTSMAN_TLS is \"" + word + "\"; give off, prefer or require");
    }

    /** What the process was told from outside; an empty value is none. */
    interface Environment {
        /** The process's own. */
        Environment OF_PROCESS = name -> {
            String value = System.getenv(name);
            return value == null || value.isEmpty() ? null : value;
        };

        String get(String name);
    }

    @Override
    public String toString() {
        return "Access{" + (addresses == null ? "RAFTSMAN_ADDR" : Secrets.redact(addresses)) + '}';
    }
}
