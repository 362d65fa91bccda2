package io.github.raftsman;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.util.ArrayList;
import java.util.List;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.SSLSocketFactory;
import javax.net.ssl.TrustManagerFactory;

/** Opens plaintext or TLS connections to JobTrackers. CA and client certificates are loaded from PEM files. */
final class Dialer {
    private static final int CONNECT_TIMEOUT_MS = 1_000;
    private static final int HANDSHAKE_TIMEOUT_MS = 3_000;
    private static final char[] NO_PASSWORD = {};

    private final Access access;
    private final List<Address> addresses;
    private final Access.TlsMode mode;
    /** Rebuilt when one of the PEM files changes. */
    private SSLSocketFactory factory;

    private long loadedVersion;

    /**
     * Validates the settings and loads the TLS files.
     *
     * @param access settings with the environment's defaults already filled in
     * @throws SettingException if the settings conflict or a file is unusable
     */
    Dialer(Access access, List<Address> addresses) {
        this.access = access;
        this.addresses = addresses;
        boolean isHttps = false;
        for (Address address : addresses) {
            isHttps |= address.isHttps;
        }
        boolean impliesTls = isHttps || access.caFile != null || access.certFile != null || access.keyFile != null;
        this.mode = access.tls != null ? access.tls : impliesTls ? Access.TlsMode.REQUIRE : Access.TlsMode.OFF;
        if (isHttps && mode == Access.TlsMode.OFF) {
            throw new SettingException(
                    "TLS is off, but an address starts with https://; set RAFTSMAN_TLS=require or use http://");
        }
        if ((access.certFile == null) != (access.keyFile == null)) {
            throw new SettingException(
                    "a client certificate requires its key; set both RAFTSMAN_CERT_FILE and RAFTSMAN_KEY_FILE, or neither");
        }
        try {
            if (mode != Access.TlsMode.OFF) {
                factory();
            }
            token();
        } catch (IOException e) {
            throw new SettingException(e.getMessage(), e);
        }
    }

    /** Returns the token to send on a new connection, or null if none is configured. */
    String token() throws IOException {
        String token = access.token;
        if (access.tokenFile != null) {
            try {
                token = new String(Files.readAllBytes(access.tokenFile), StandardCharsets.UTF_8);
            } catch (IOException e) {
                throw new IOException("cannot read the token file " + access.tokenFile + ": " + e, e);
            }
        }
        if (token != null && !token.trim().matches("[!-~]+")) {
            throw new IOException("the token is empty or contains invalid characters");
        }
        return token == null ? null : token.trim();
    }

    /**
     * Connects to the first IP address of the host that accepts the connection.
     *
     * @throws SettingException if the token would be sent in plaintext to another host; retrying cannot help
     */
    Socket connect(Attempt attempt) throws IOException {
        Address address = attempt.address;
        for (Address other : addresses) {
            if (!other.host.equals(address.host)) {
                Resolver.lookUpAhead(other.host);
            }
        }
        Socket plain = open(attempt);
        if (mode != Access.TlsMode.OFF) {
            try {
                return handshake(plain, address, attempt.timeouts.limit(HANDSHAKE_TIMEOUT_MS));
            } catch (SSLException e) {
                plain.close();
                if (mode == Access.TlsMode.REQUIRE || !isPlaintextPeer(e)) {
                    throw new SSLException("TLS handshake with " + address + " failed: " + describe(e), e);
                }
                plain = open(attempt);
            } catch (IOException e) {
                plain.close();
                throw e;
            }
        }
        boolean hasToken = access.token != null || access.tokenFile != null;
        if (hasToken && !plain.getInetAddress().isLoopbackAddress()) {
            plain.close();
            throw new SettingException("cannot send the token to " + address + " in plaintext; use https://" + address
                    + " or set RAFTSMAN_CA_FILE");
        }
        return plain;
    }

    private static Socket open(Attempt attempt) throws IOException {
        Address address = attempt.address;
        IOException failure = null;
        for (InetAddress ip : Resolver.resolve(address.host)) {
            Socket socket = new Socket();
            try {
                attempt.use(socket);
                socket.setTcpNoDelay(true);
                socket.connect(new InetSocketAddress(ip, address.port), attempt.timeouts.limit(CONNECT_TIMEOUT_MS));
                return socket;
            } catch (IOException e) {
                socket.close();
                failure = e;
            }
        }
        throw failure;
    }

    private SSLSocket handshake(Socket plain, Address address, int timeoutMs) throws IOException {
        SSLSocket socket = (SSLSocket) factory().createSocket(plain, address.host, address.port, true);
        SSLParameters parameters = socket.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        socket.setSSLParameters(parameters);
        socket.setSoTimeout(timeoutMs);
        socket.startHandshake();
        return socket;
    }

    /** Returns whether the handshake failed because the server does not use TLS. */
    private static boolean isPlaintextPeer(SSLException e) {
        String message = String.valueOf(e.getMessage());
        return message.contains("nrecognized SSL message");
    }

    private static String describe(SSLException e) {
        if (isPlaintextPeer(e)) {
            return "the server does not use TLS; use http:// if that is intended";
        }
        String message = String.valueOf(e.getMessage());
        if (message.contains("PKIX") || message.contains("trustAnchors")) {
            return "the server's certificate is not signed by a trusted CA; set RAFTSMAN_CA_FILE to that CA's certificate ("
                    + message + ")";
        }
        return message;
    }

    private synchronized SSLSocketFactory factory() throws IOException {
        long version =
                modifiedTime(access.caFile) * 31 + modifiedTime(access.certFile) * 17 + modifiedTime(access.keyFile);
        if (factory == null || version != loadedVersion) {
            try {
                factory = createFactory();
                loadedVersion = version;
            } catch (IOException | GeneralSecurityException e) {
                // The files can be inconsistent during a rotation. Keep using the previous ones until they load.
                if (factory == null) {
                    throw new IOException("cannot set up TLS: " + e.getMessage(), e);
                }
            }
        }
        return factory;
    }

    private static long modifiedTime(Path file) throws IOException {
        return file == null ? 0 : Files.getLastModifiedTime(file).toMillis();
    }

    private SSLSocketFactory createFactory() throws IOException, GeneralSecurityException {
        SSLContext context = SSLContext.getInstance("TLS");
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(access.caFile == null ? null : trustStore());
        KeyManagerFactory keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        keys.init(clientKeyStore(), NO_PASSWORD);
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context.getSocketFactory();
    }

    private static KeyStore emptyKeyStore() throws IOException, GeneralSecurityException {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        return store;
    }

    private KeyStore trustStore() throws IOException, GeneralSecurityException {
        KeyStore store = emptyKeyStore();
        for (Certificate ca : Pem.certificates(access.caFile)) {
            store.setCertificateEntry("authority-" + store.size(), ca);
        }
        return store;
    }

    private KeyStore clientKeyStore() throws IOException, GeneralSecurityException {
        KeyStore store = emptyKeyStore();
        if (access.certFile != null) {
            List<Certificate> chain = new ArrayList<>(Pem.certificates(access.certFile));
            store.setKeyEntry("own", Pem.key(access.keyFile), NO_PASSWORD, chain.toArray(new Certificate[0]));
        }
        return store;
    }

    boolean hasTokenFile() {
        return access.tokenFile != null;
    }
}
