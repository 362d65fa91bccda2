package io.github.raftsman;

import java.io.UnsupportedEncodingException;
import java.lang.management.ManagementFactory;
import java.net.InetAddress;
import java.net.URLEncoder;
import java.net.UnknownHostException;
import java.security.SecureRandom;

/** Generates and encodes identifiers. */
final class Ids {
    private static final int NAME_MAX = 64;

    private Ids() {}

    /**
     * Returns a random incarnation id, which distinguishes restarts with the same identity. It is never 0 and is small
     * enough to be exact as a JSON number in any language.
     */
    static long randomStartNumber() {
        return 1 + (new SecureRandom().nextLong() >>> 12);
    }

    /** Returns the default identity: the host name and process id. */
    static String processIdentity() {
        String process = ManagementFactory.getRuntimeMXBean().getName().split("@", 2)[0];
        String host;
        try {
            host = InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            host = "java";
        }
        String tail = "-" + process;
        return host.substring(0, Math.min(host.length(), NAME_MAX - tail.length())) + tail;
    }

    /** Percent-encodes a name for use as a URL path segment. */
    static String encodePathSegment(String name) {
        try {
            return URLEncoder.encode(name, "UTF-8").replace("+", "%20");
        } catch (UnsupportedEncodingException e) {
            throw new AssertionError("every JVM supports UTF-8", e);
        }
    }
}
