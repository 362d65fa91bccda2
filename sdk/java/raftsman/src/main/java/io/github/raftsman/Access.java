package io.github.raftsman;

import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;

/**
 * Connection settings: JobTracker addresses, TLS and the API token.
 *
 * <p>Settings that are not set here are read from the environment:
 *
 * <table>
 * <caption>Environment variables</caption>
 * <tr><td>{@code RAFTSMAN_ADDR}</td><td>comma-separated JobTrackers; default: {@code 127.0.0.1:5870}</td></tr>
 * <tr><td>{@code RAFTSMAN_TLS}</td><td>{@code off}, {@code prefer} or {@code require}</td></tr>
 * <tr><td>{@code RAFTSMAN_CA_FILE}</td><td>trusted CA certificates in PEM; default: the JVM's trust store</td></tr>
 * <tr><td>{@code RAFTSMAN_CERT_FILE}, {@code RAFTSMAN_KEY_FILE}</td><td>client certificate and key in PEM</td></tr>
 * <tr><td>{@code RAFTSMAN_TOKEN_FILE}, {@code RAFTSMAN_TOKEN}</td><td>the API token; the file takes precedence</td></tr>
 * </table>
 *
 * <p>Instances are immutable: each setter returns a modified copy.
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

    /** Whether connections to the JobTrackers use TLS. */
    public enum TlsMode {
        /** Always use plaintext. */
        OFF,
        /**
         * Use TLS, but fall back to plaintext if the server does not support it. Useful while a cluster migrates to
         * TLS.
         */
        PREFER,
        /** Always use TLS. */
        REQUIRE
    }

    /**
     * Returns settings that take every value from the environment.
     *
     * @return settings without overrides
     */
    public static Access fromEnvironment() {
        return new Access(null, null, null, null, null, null, null);
    }

    /**
     * Sets the JobTracker addresses. Default: {@code RAFTSMAN_ADDR}, or {@code 127.0.0.1:5870} if that is not set.
     *
     * @param addresses a comma-separated list such as {@code n1:5870,n2:5870}; an {@code https://} prefix enables TLS
     * @return a modified copy
     */
    public Access addresses(String addresses) {
        return new Access(
                Objects.requireNonNull(addresses, "addresses"), tls, caFile, certFile, keyFile, token, tokenFile);
    }

    /**
     * Sets the TLS mode. Default: {@code RAFTSMAN_TLS}. If that is not set either, TLS is required when an address
     * starts with {@code https://} or a CA, certificate or key file is set, and is off otherwise.
     *
     * @param mode the TLS mode, or null for the default
     * @return a modified copy
     */
    public Access tls(TlsMode mode) {
        return new Access(addresses, mode, caFile, certFile, keyFile, token, tokenFile);
    }

    /**
     * Sets the certificate authorities (CAs) to trust. Default: {@code RAFTSMAN_CA_FILE}, or the JVM's trust store.
     *
     * @param file a PEM file with CA certificates
     * @return a modified copy
     */
    public Access caFile(Path file) {
        return new Access(addresses, tls, file, certFile, keyFile, token, tokenFile);
    }

    /**
     * Sets the client certificate for mutual TLS. Default: {@code RAFTSMAN_CERT_FILE} and {@code RAFTSMAN_KEY_FILE}.
     *
     * @param certificate a PEM file with the certificate chain
     * @param key a PEM file with the private key in PKCS#8 format
     * @return a modified copy
     */
    public Access certificate(Path certificate, Path key) {
        return new Access(addresses, tls, caFile, certificate, key, token, tokenFile);
    }

    /**
     * Sets the API token and clears any token file. Default: {@code RAFTSMAN_TOKEN}.
     *
     * @param token the token; it is sent over plaintext only to loopback addresses
     * @return a modified copy
     */
    public Access token(String token) {
        return new Access(addresses, tls, caFile, certFile, keyFile, token, null);
    }

    /**
     * Sets the file that contains the API token and clears any token. Default: {@code RAFTSMAN_TOKEN_FILE}.
     *
     * @param file the token file; it is read for each new connection, so token rotation needs no restart
     * @return a modified copy
     */
    public Access tokenFile(Path file) {
        return new Access(addresses, tls, caFile, certFile, keyFile, null, file);
    }

    /** Returns a copy in which unset values are filled in from the environment. */
    Access withDefaultsFrom(Environment environment) {
        String addresses = this.addresses != null ? this.addresses : environment.get("RAFTSMAN_ADDR");
        boolean hasCertificate = certFile != null || keyFile != null;
        boolean hasToken = token != null || tokenFile != null;
        Path tokenFile = hasToken ? this.tokenFile : path(environment, "RAFTSMAN_TOKEN_FILE");
        return new Access(
                addresses != null ? addresses : "127.0.0.1:5870",
                tls != null ? tls : mode(environment.get("RAFTSMAN_TLS")),
                caFile != null ? caFile : path(environment, "RAFTSMAN_CA_FILE"),
                hasCertificate ? certFile : path(environment, "RAFTSMAN_CERT_FILE"),
                hasCertificate ? keyFile : path(environment, "RAFTSMAN_KEY_FILE"),
                hasToken || tokenFile != null ? token : environment.get("RAFTSMAN_TOKEN"),
                tokenFile);
    }

    /** Returns a value that is equal for equal settings. */
    List<Object> settings() {
        return Arrays.asList(addresses, tls, caFile, certFile, keyFile, token, tokenFile);
    }

    private static Path path(Environment environment, String name) {
        String value = environment.get(name);
        return value == null ? null : Paths.get(value);
    }

    private static TlsMode mode(String name) {
        if (name == null) {
            return null;
        }
        for (TlsMode mode : TlsMode.values()) {
            if (mode.name().toLowerCase(java.util.Locale.ROOT).equals(name)) {
                return mode;
            }
        }
        throw new SettingException("invalid RAFTSMAN_TLS \"" + name + "\"; use off, prefer or require");
    }

    /** A source of environment variables. An empty value counts as unset. */
    interface Environment {
        /** The environment of this process. */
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
