package io.github.raftsman;

import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * The gates of one node group; see {@link JobClient#gates}. Changes require the operator role.
 */
public final class Gates {
    private final JobClient client;
    private final String path;

    Gates(JobClient client, String nodeGroup) {
        this.client = client;
        this.path = "/v1/groups/" + Ids.encodePathSegment(nodeGroup) + "/gates";
    }

    /**
     * Lists the gates.
     *
     * @return the gates, sorted by name
     */
    public List<GateStatus> list() {
        List<GateStatus> gates = new ArrayList<>();
        for (Map<String, Object> gate : Json.objects(client.api().get(path), "gates")) {
            gates.add(new GateStatus(gate, Collections.<String, Object>emptyMap()));
        }
        return gates;
    }

    /**
     * Fetches a gate with its most notable keys.
     *
     * @param name the gate's name
     * @param keysMax the maximum length of each list of keys, from 1 to 1,000
     * @return a snapshot of the gate
     * @throws NotFoundException if the gate does not exist
     */
    public GateStatus get(String name, int keysMax) {
        Map<String, Object> response = client.api().get(pathOf(name) + "?keys_max=" + keysMax);
        return new GateStatus(Json.object(response, "gate"), response);
    }

    /**
     * Fetches the state of one key.
     *
     * @param name the gate's name
     * @param key the key
     * @return a snapshot of the key
     * @throws NotFoundException if the gate does not exist
     */
    public GateKeyStatus key(String name, String key) {
        String target = pathOf(name) + "?key=" + Ids.encodePathSegment(key);
        return new GateKeyStatus(Json.object(client.api().get(target), "key"));
    }

    /**
     * Creates a gate or replaces all its limits, except for a breaker that the argument omits. From then on, limits that
     * jobs declare are ignored.
     *
     * @param gate the name and limits
     * @return false if an operator had already set these limits
     */
    public boolean set(Gate gate) {
        return change(pathOf(gate.name()), Collections.<String, Object>singletonMap("limits", gate.json()));
    }

    /**
     * Creates a gate or replaces all its limits, unless it has changed since it was read.
     *
     * @param gate the name and limits
     * @param expectedRevision the current revision, or 0 if the gate must not exist
     * @return false if an operator had already set these limits
     * @throws ConflictException if the gate has another revision
     */
    public boolean set(Gate gate, long expectedRevision) {
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("limits", gate.json());
        body.put("expected_revision", expectedRevision);
        return change(pathOf(gate.name()), body);
    }

    /**
     * Replaces the override of one key.
     *
     * @param name the gate's name
     * @param key the key
     * @param limits the whole override; {@link KeyLimits#none} removes it
     * @return false if the key already had this override
     * @throws NotFoundException if the gate does not exist
     */
    public boolean setKey(String name, String key, KeyLimits limits) {
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("key", key);
        body.put("limits", limits.json());
        return change(pathOf(name) + "/override", body);
    }

    /**
     * Reopens a key that a failed run has halted.
     *
     * @param name the gate's name
     * @param key the key
     * @return false if the key was not halted
     * @throws NotFoundException if the gate does not exist
     */
    public boolean release(String name, String key) {
        return change(pathOf(name) + "/release", Collections.<String, Object>singletonMap("key", key));
    }

    /**
     * Resets the tripped breaker of a key, so that its runs start. This never lifts a halt.
     *
     * @param name the gate's name
     * @param key the key, which is empty for a gate without keys
     * @return false if the breaker had not tripped
     * @throws NotFoundException if the gate does not exist
     */
    public boolean resetBreaker(String name, String key) {
        Map<String, Object> body = new LinkedHashMap<>();
        body.put("key", key);
        body.put("breaker", true);
        return change(pathOf(name) + "/release", body);
    }

    /**
     * Deletes a gate and its overrides.
     *
     * @param name the gate's name
     * @throws ConflictException if the gate has active runs or halted keys
     */
    public void delete(String name) {
        client.api().raw("DELETE", pathOf(name), null);
    }

    private String pathOf(String name) {
        return path + '/' + Ids.encodePathSegment(name);
    }

    private boolean change(String target, Map<String, Object> body) {
        return Boolean.TRUE.equals(client.api().post(target, body).get("changed"));
    }
}
