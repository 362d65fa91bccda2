package io.github.raftsman;

import io.github.raftsman.WaitOrder.Wait;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * The checkpoints of one {@code receiveAny} call. Each signal has one, and they are sent as concurrent waits. The lead
 * has the name of the call and its timeout, and the others are named {@code NAME:SIGNAL}. A pending checkpoint takes a
 * signal only while it is in a request, so the losers are closed by never sending them again.
 */
final class SignalRace {
    final String name;

    private final List<String> signals;
    private final Duration timeout;

    /** The name and the timeout may be null. */
    SignalRace(List<String> signals, Duration timeout, String name) {
        this.signals = new ArrayList<>(signals);
        this.timeout = timeout;
        this.name = name != null ? name : signals.stream().sorted().collect(Collectors.joining("+"));
    }

    /** Returns why the list of signals is invalid, or null. */
    String problem() {
        if (signals.isEmpty()) {
            return "receiveAny needs at least one signal";
        }
        return new HashSet<>(signals).size() < signals.size() ? "a signal is listed twice in " + signals : null;
    }

    /** Returns the lead first. It keeps the signal of its checkpoint, because a deployment may reorder the list. */
    List<Wait> members(Checkpoint storedLead) {
        String lead =
                storedLead != null && signals.contains(storedLead.signal()) ? storedLead.signal() : signals.get(0);
        List<Wait> members = new ArrayList<>();
        members.add(Wait.receive(name, lead, timeout));
        for (String signal : signals) {
            if (!signal.equals(lead)) {
                members.add(Wait.receive(memberName(signal), signal, null));
            }
        }
        return members;
    }

    /** Returns the checkpoint that has ended the race, or null. A deployment may have removed it from the list. */
    Checkpoint outcome(Collection<Checkpoint> stored) {
        return storedMembers(stored).values().stream()
                .filter(member -> !member.isPending())
                .findAny()
                .orElse(null);
    }

    /** Returns the wait outside the race that has to return before it, or an empty string. */
    String precededBy(Collection<Checkpoint> stored) {
        Map<String, Checkpoint> members = storedMembers(stored);
        Checkpoint outcome = outcome(stored);
        Checkpoint decisive = outcome != null ? outcome : members.get(name);
        String earlier = decisive == null ? "" : decisive.precededBy();
        boolean isMember = members.containsKey(earlier)
                || signals.stream().map(this::memberName).anyMatch(earlier::equals);
        return isMember ? "" : earlier;
    }

    private Map<String, Checkpoint> storedMembers(Collection<Checkpoint> stored) {
        Map<String, Checkpoint> members = new HashMap<>();
        for (Checkpoint checkpoint : stored) {
            boolean hasMemberName =
                    checkpoint.name().equals(name) || checkpoint.name().equals(memberName(checkpoint.signal()));
            if (hasMemberName && checkpoint.kind() == CheckpointKind.SIGNAL) {
                members.put(checkpoint.name(), checkpoint);
            }
        }
        return members;
    }

    private String memberName(String signal) {
        return name + ':' + signal;
    }

    @Override
    public String toString() {
        return signals.stream().collect(Collectors.joining("\" or \"", "\"", "\""));
    }
}
