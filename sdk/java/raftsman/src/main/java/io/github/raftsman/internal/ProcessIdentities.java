package io.github.raftsman.internal;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The identities that were generated for this process, and that no successor takes. Not an API for applications. */
public final class ProcessIdentities {
    private static final Set<String> GENERATED = ConcurrentHashMap.newKeySet();

    private ProcessIdentities() {}

    /** Records an identity, and returns it. */
    public static String add(String identity) {
        GENERATED.add(identity);
        return identity;
    }

    /** Returns whether the identity ends with this process. */
    public static boolean contains(String identity) {
        return GENERATED.contains(identity);
    }
}
