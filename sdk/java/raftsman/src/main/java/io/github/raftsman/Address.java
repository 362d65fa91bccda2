package io.github.raftsman;

import java.util.ArrayList;
import java.util.List;

/** The host and port of a JobTracker. */
final class Address {
    private static final int PORT_DEFAULT = 5870;
    private static final int PORT_MAX = 65_535;

    final String host;
    final int port;
    /** Whether the address had an {@code https://} prefix. */
    final boolean isHttps;

    private Address(String host, int port, boolean isHttps) {
        this.host = host;
        this.port = port;
        this.isHttps = isHttps;
    }

    /** Parses a comma-separated list of addresses. */
    static List<Address> list(String text) {
        List<Address> addresses = new ArrayList<>();
        for (String item : text.split(",", -1)) {
            if (!item.trim().isEmpty()) {
                addresses.add(of(item.trim()));
            }
        }
        if (addresses.isEmpty()) {
            throw new SettingException(
                    "no JobTracker address is set; set RAFTSMAN_ADDR or pass addresses such as n1:5870,n2:5870");
        }
        return addresses;
    }

    private static Address of(String text) {
        boolean isHttps = text.startsWith("https://");
        String rest = text.substring(isHttps ? 8 : text.startsWith("http://") ? 7 : 0);
        if (rest.endsWith("/")) {
            rest = rest.substring(0, rest.length() - 1);
        }
        int colon = rest.lastIndexOf(':');
        // An IPv6 address without brackets has more than one colon and no port.
        boolean hasPort = colon > rest.lastIndexOf(']') && (rest.indexOf(':') == colon || rest.startsWith("["));
        String host = hasPort ? rest.substring(0, colon) : rest;
        if (host.startsWith("[") && host.endsWith("]")) {
            host = host.substring(1, host.length() - 1);
        }
        int port = hasPort ? port(rest.substring(colon + 1)) : PORT_DEFAULT;
        boolean isToken = !Secrets.redact(host).equals(host);
        if (port == 0 || isToken || !host.matches("[^:/\\s]+|[0-9a-fA-F:.%]*:[0-9a-zA-Z:.%]*")) {
            throw new SettingException(
                    "invalid JobTracker address \"" + text + "\"; use a form such as n1:5870 or https://n1:5870");
        }
        return new Address(host, port, isHttps);
    }

    /** Parses a port number. Returns 0 if it is invalid. */
    private static int port(String digits) {
        try {
            int port = Integer.parseInt(digits);
            return port > 0 && port <= PORT_MAX ? port : 0;
        } catch (NumberFormatException e) {
            return 0;
        }
    }

    @Override
    public String toString() {
        return (host.indexOf(':') >= 0 ? "[" + host + "]" : host) + ":" + port;
    }
}
