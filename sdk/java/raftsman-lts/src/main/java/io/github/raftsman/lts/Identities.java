package io.github.raftsman.lts;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.UUID;

/** Generates identities for nodes that have none configured. */
public final class Identities {
    private static final int HOST_LENGTH_MAX = 40;

    private Identities() {}

    /** Returns a new identity, such as {@code TT_web-3_5f0c2a9e}. */
    public static String random(String type) {
        String host;
        try {
            host = InetAddress.getLocalHost().getHostName();
        } catch (UnknownHostException e) {
            host = "unknown";
        }
        return type + '_' + host.substring(0, Math.min(host.length(), HOST_LENGTH_MAX)) + '_' + UUID.randomUUID().toString().substring(0, 8);
    }
}
