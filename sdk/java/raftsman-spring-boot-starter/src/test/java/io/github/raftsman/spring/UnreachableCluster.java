package io.github.raftsman.spring;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** A cluster address that refuses connections. The tests hold its port without listening, so no server can take it. */
final class UnreachableCluster {
    private static final Socket PORT = new Socket();

    static {
        try {
            PORT.bind(new InetSocketAddress("127.0.0.1", 0));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private UnreachableCluster() {}

    static ApplicationContextRunner application() {
        return new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(RaftsmanAutoConfiguration.class))
                .withPropertyValues(
                        "raftsman.addr=127.0.0.1:" + PORT.getLocalPort(), "raftsman.tasktracker.drain-timeout=1ms");
    }
}
