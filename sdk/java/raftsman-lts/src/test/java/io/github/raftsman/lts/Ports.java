package io.github.raftsman.lts;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/** Chooses ports for servers that start later. */
final class Ports {
    private static final List<Socket> CONNECTIONS = new CopyOnWriteArrayList<>();

    private Ports() {}

    /** Returns a free port on loopback. An open connection to the closed listener keeps other tests from getting it. */
    static int reserve() throws IOException {
        try (ServerSocket listener = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            CONNECTIONS.add(new Socket(listener.getInetAddress(), listener.getLocalPort()));
            CONNECTIONS.add(listener.accept());
            return listener.getLocalPort();
        }
    }
}
