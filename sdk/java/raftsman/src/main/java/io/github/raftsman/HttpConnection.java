package io.github.raftsman;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.Closeable;
import java.io.EOFException;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * One HTTP/1.1 connection to a JobTracker. It carries one request at a time.
 *
 * <p>The JDK's HTTP client is not used because it retries some requests by itself, shares threads and connections
 * across the JVM, and uses the JVM's authenticator and proxy settings. A library must not depend on such process-wide
 * state.
 */
final class HttpConnection implements Closeable {
    private static final Pattern STATUS = Pattern.compile("[1-5][0-9][0-9]");
    private static final int HEADER_BYTES_MAX = 64 << 10;
    /** Larger than any valid response, because lists are paginated. */
    private static final int BODY_BYTES_MAX = 256 << 20;
    /** It is short because the leader may close a worker's session after three silent seconds. */
    private static final Duration SLOW_DOWNLOAD_INTERVAL = Duration.ofMillis(500);

    /** The TCP socket, which differs from {@link #socket} if the connection uses TLS. */
    private final Socket tcpSocket;

    /** The API token of every request, or null. */
    final String token;

    private final Socket socket;
    private final InputStream in;
    private final String commonHeaders;
    private Timeouts timeouts = Timeouts.withoutDeadline();
    private long readTimeoutMs;
    /** The additional time for the first read of a response. */
    private long uploadMs;

    private Runnable onSlowDownload;
    private boolean isDownloading;
    private long nextDownloadReport;
    private boolean isUsed;
    private boolean isUnusable;

    HttpConnection(Socket socket, Socket tcpSocket, Address address, String token) throws IOException {
        this.tcpSocket = tcpSocket;
        this.socket = socket;
        this.token = token;
        this.in = new BufferedInputStream(new TimedInputStream(socket.getInputStream()), 16 << 10);
        String authorization = token == null ? "" : "authorization: Bearer " + token + "\r\n";
        this.commonHeaders = " HTTP/1.1\r\nhost: " + address + "\r\nuser-agent: raftsman-java\r\n" + authorization;
    }

    /** An HTTP response. */
    static final class Response {
        final int status;
        final Map<String, String> headers;
        final String body;

        Response(int status, Map<String, String> headers, String body) {
            this.status = status;
            this.headers = headers;
            this.body = body;
        }
    }

    /** Returns whether the connection has carried a request. If so, the server may have closed it since. */
    boolean isUsed() {
        return isUsed;
    }

    /** Lets an attempt limit and abandon the next request. */
    void assignTo(Attempt attempt) throws IOException {
        timeouts = attempt.timeouts;
        onSlowDownload = attempt.onSlowDownload;
        isDownloading = false;
        attempt.use(tcpSocket);
    }

    /** Returns whether the connection can carry another request. */
    boolean isOpen() {
        return !isUnusable;
    }

    /**
     * Sends a request and reads the whole response.
     *
     * @param extraHeaders header lines that each end with CRLF, or null
     * @param body the JSON body, or null
     * @param readTimeout the longest time to wait for data
     */
    Response send(String method, String path, String extraHeaders, String body, Duration readTimeout)
            throws IOException {
        isUnusable = true;
        writeRequest(method, path, extraHeaders, body, readTimeout);
        Map<String, String> headers = new HashMap<>();
        int status = readHead(headers);
        isDownloading = true;
        nextDownloadReport = MonotonicClock.deadlineAfter(SLOW_DOWNLOAD_INTERVAL);
        byte[] content = readBody(status, headers);
        isUsed = true;
        isUnusable = "close".equalsIgnoreCase(headers.get("connection"));
        return new Response(status, headers, new String(content, StandardCharsets.UTF_8));
    }

    /**
     * Sends a GET request and returns its response body as a stream. The connection cannot be reused afterwards.
     *
     * @param headers receives the response headers
     */
    InputStream stream(String path, Duration readTimeout, Map<String, String> headers) throws IOException {
        isUnusable = true;
        writeRequest("GET", path, null, null, readTimeout);
        int status = readHead(headers);
        if (status != 200) {
            throw new IOException("unexpected HTTP status " + status);
        }
        if (!headers.getOrDefault("content-type", "").startsWith("text/event-stream")) {
            throw new IOException("the response is not an event stream");
        }
        return "chunked".equalsIgnoreCase(headers.get("transfer-encoding")) ? new ChunkedInputStream() : in;
    }

    private void writeRequest(String method, String path, String extraHeaders, String body, Duration readTimeout)
            throws IOException {
        byte[] content = body == null ? new byte[0] : body.getBytes(StandardCharsets.UTF_8);
        StringBuilder head =
                new StringBuilder(256).append(method).append(' ').append(path).append(commonHeaders);
        if (extraHeaders != null) {
            head.append(extraHeaders);
        }
        if (body != null) {
            head.append("content-type: application/json\r\ncontent-length: ")
                    .append(content.length)
                    .append("\r\n");
        } else if (!method.equals("GET")) {
            head.append("content-length: 0\r\n");
        }
        byte[] headBytes = head.append("\r\n").toString().getBytes(StandardCharsets.ISO_8859_1);
        // Write the head and body together, so that a small request fits in one packet.
        byte[] all = new byte[headBytes.length + content.length];
        System.arraycopy(headBytes, 0, all, 0, headBytes.length);
        System.arraycopy(content, 0, all, headBytes.length, content.length);
        readTimeoutMs = readTimeout.toMillis();
        // A poll gets no extra time, because it must try another connection within the lease.
        uploadMs = path.equals("/v1/poll") ? 0 : timeouts.uploadMs(content.length);
        TimedWrites.write(socket.getOutputStream(), tcpSocket, all, timeouts);
    }

    private int readHead(Map<String, String> headers) throws IOException {
        String[] first = readLine().split(" ", 3);
        if (first.length < 2
                || !first[0].startsWith("HTTP/1.")
                || !STATUS.matcher(first[1]).matches()) {
            throw new IOException("the response is not HTTP/1.1");
        }
        int bytes = 0;
        for (String line = readLine(); !line.isEmpty(); line = readLine()) {
            bytes += line.length();
            int colon = line.indexOf(':');
            if (colon < 0 || bytes > HEADER_BYTES_MAX) {
                throw new IOException("the response headers are malformed or too large");
            }
            headers.put(
                    line.substring(0, colon).toLowerCase(Locale.ROOT),
                    line.substring(colon + 1).trim());
        }
        int status = Integer.parseInt(first[1]);
        // Skip an interim 100 Continue response.
        return status == 100 ? readHead(headers) : status;
    }

    private String readLine() throws IOException {
        StringBuilder line = new StringBuilder(64);
        while (true) {
            int b = in.read();
            if (b < 0) {
                throw new EOFException("the connection was closed before the response arrived");
            }
            if (b == '\n') {
                int end = line.length();
                return line.substring(0, end > 0 && line.charAt(end - 1) == '\r' ? end - 1 : end);
            }
            if (line.length() > HEADER_BYTES_MAX) {
                throw new IOException("a response header line exceeds " + HEADER_BYTES_MAX + " bytes");
            }
            line.append((char) b);
        }
    }

    private byte[] readBody(int status, Map<String, String> headers) throws IOException {
        if (status == 204 || status == 304) {
            return new byte[0];
        }
        if ("chunked".equalsIgnoreCase(headers.get("transfer-encoding"))) {
            return readToEnd(new ChunkedInputStream());
        }
        String length = headers.get("content-length");
        if (length == null) {
            headers.put("connection", "close");
            return readToEnd(in);
        }
        return readExactly(length(length, 10));
    }

    private static int length(String digits, int radix) throws IOException {
        try {
            int length = Integer.parseInt(digits.trim(), radix);
            if (length >= 0 && length <= BODY_BYTES_MAX) {
                return length;
            }
        } catch (NumberFormatException e) {
            throw new IOException("invalid length in the response: " + digits, e);
        }
        throw new IOException("the response length is not between 0 and " + BODY_BYTES_MAX + " bytes");
    }

    private byte[] readExactly(int length) throws IOException {
        byte[] content = new byte[length];
        for (int offset = 0; offset < length; ) {
            int read = in.read(content, offset, length - offset);
            if (read < 0) {
                throw new EOFException("the connection was closed in the middle of the response");
            }
            offset += read;
        }
        return content;
    }

    private static byte[] readToEnd(InputStream in) throws IOException {
        ByteArrayOutputStream all = new ByteArrayOutputStream();
        byte[] buffer = new byte[8 << 10];
        for (int read = in.read(buffer); read >= 0; read = in.read(buffer)) {
            all.write(buffer, 0, read);
            if (all.size() > BODY_BYTES_MAX) {
                throw new IOException("the response exceeds " + BODY_BYTES_MAX + " bytes");
            }
        }
        return all.toByteArray();
    }

    /** Sets the timeout before each read, so that a response that trickles in does not outlast the deadline. */
    private final class TimedInputStream extends FilterInputStream {
        TimedInputStream(InputStream source) {
            super(source);
        }

        @Override
        public int read(byte[] into, int offset, int length) throws IOException {
            if (isDownloading && onSlowDownload != null && MonotonicClock.hasPassed(nextDownloadReport)) {
                nextDownloadReport = MonotonicClock.deadlineAfter(SLOW_DOWNLOAD_INTERVAL);
                onSlowDownload.run();
            }
            socket.setSoTimeout(timeouts.limit(readTimeoutMs + uploadMs));
            uploadMs = 0;
            return super.read(into, offset, length);
        }
    }

    /** Decodes a body with chunked transfer encoding. */
    private final class ChunkedInputStream extends InputStream {
        private int remaining;
        private boolean isFirst = true;
        private boolean isAtEnd;

        @Override
        public int read() throws IOException {
            byte[] one = new byte[1];
            return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
        }

        @Override
        public int read(byte[] into, int offset, int length) throws IOException {
            if (remaining == 0 && !isAtEnd) {
                nextChunk();
            }
            if (isAtEnd) {
                return -1;
            }
            int read = in.read(into, offset, Math.min(length, remaining));
            if (read < 0) {
                throw new EOFException("the connection was closed in the middle of the response");
            }
            remaining -= read;
            return read;
        }

        private void nextChunk() throws IOException {
            if (!isFirst) {
                readLine();
            }
            isFirst = false;
            remaining = length(readLine().split(";", 2)[0], 16);
            if (remaining == 0) {
                isAtEnd = true;
                // Discard the trailers that follow the last chunk.
                String trailer = readLine();
                while (!trailer.isEmpty()) {
                    trailer = readLine();
                }
            }
        }
    }

    @Override
    public void close() {
        isUnusable = true;
        try {
            // Closing a TLS socket can wait for the peer for another read timeout.
            tcpSocket.close();
            socket.close();
        } catch (IOException e) {
            // The socket is unusable whether or not closing succeeded.
            return;
        }
    }
}
