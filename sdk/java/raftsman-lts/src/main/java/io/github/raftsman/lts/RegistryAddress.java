package io.github.raftsman.lts;

import com.github.ltsopensource.core.exception.ConfigPropertiesIllegalException;
import com.github.ltsopensource.core.logger.Logger;
import com.github.ltsopensource.core.logger.LoggerFactory;
import io.github.raftsman.Access;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Interprets LTS's registry address as a list of JobTracker addresses. */
public final class RegistryAddress {
    private static final Logger LOGGER = LoggerFactory.getLogger(RegistryAddress.class);
    private static final Pattern SCHEME = Pattern.compile("([A-Za-z][A-Za-z0-9+.-]*)://.*");

    private RegistryAddress() {}

    /**
     * Converts a registry address to connection settings.
     *
     * @param address the address that the application set; null or empty selects {@code RAFTSMAN_ADDR}
     * @return connection settings that take TLS and the token from the environment
     * @throws ConfigPropertiesIllegalException if the address is a ZooKeeper or Redis URL and {@code RAFTSMAN_ADDR} is
     *     not set
     */
    public static Access read(String address) {
        return read(address, System.getenv("RAFTSMAN_ADDR"));
    }

    static Access read(String address, String fromEnvironment) {
        if (address == null || address.trim().isEmpty()) {
            return Access.fromEnvironment();
        }
        Matcher scheme = SCHEME.matcher(address.trim());
        if (!scheme.matches() || scheme.group(1).matches("https?")) {
            return Access.fromEnvironment().addresses(address.trim());
        }
        if (fromEnvironment == null || fromEnvironment.isEmpty()) {
            throw new ConfigPropertiesIllegalException("Raftsman uses no registry, so it cannot use the address " + address + "; set the "
                    + "JobTracker addresses with setRegistryAddress(\"n1:5870,n2:5870,n3:5870\") or RAFTSMAN_ADDR");
        }
        LOGGER.info("ignoring the registry address {}; using the JobTrackers in RAFTSMAN_ADDR", address);
        return Access.fromEnvironment();
    }
}
