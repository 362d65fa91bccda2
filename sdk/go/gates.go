package raftsman

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// Gate names the gate that decides when a job's runs may start.
type Gate struct {
	// Name is the gate's name within the job's node group.
	Name string
	// Limits declare the gate beside the job, unless an operator has set its limits. If nil, the gate must exist.
	Limits *GateLimits
}

// GateLimits are the rules of a gate. An unset limit does not restrict runs.
type GateLimits struct {
	Concurrency      int      `json:"concurrency,omitempty"`       // The maximum number of permits of one key.
	TotalConcurrency *int     `json:"total_concurrency,omitempty"` // The same for all keys together. 0 pauses the gate.
	Rate             string   `json:"rate,omitempty"`              // The maximum rate of starts of one key, such as "100/s".
	Burst            int      `json:"burst,omitempty"`             // How many starts of one key may happen at once.
	TotalRate        string   `json:"total_rate,omitempty"`        // The maximum rate of starts of all keys together.
	TotalBurst       int      `json:"total_burst,omitempty"`       // The burst of TotalRate.
	Hold             GateHold `json:"hold,omitempty"`              // Default: [HoldExecution], or [HoldRun] if Ordered is set.
	Ordered          bool     `json:"ordered,omitempty"`           // Whether the runs of a key start one at a time, in order.
	HaltOnFailure    bool     `json:"halt_on_failure,omitempty"`   // With Ordered: whether a failed run closes its key.
	Breaker          *Breaker `json:"breaker,omitempty"`           // The circuit breaker of each key. If it is nil, the gate keeps the one that it has.
}

// Breaker holds back the runs of a key while its executions keep failing, so that an outage uses up no retries.
type Breaker struct {
	Failures     int           // How many executions of a key must fail in a row to trip it. 0 removes the breaker.
	ProbeInitial time.Duration // The delay before the first probe, which doubles with each further one. Default: 10 seconds.
	ProbeMax     time.Duration // The longest delay between probes. Default: 5 minutes.
	GiveUpAfter  time.Duration // After this time, the key's runs start and use their retries again. Default: 24 hours.
}

// MarshalJSON writes a Breaker of the HTTP API.
func (b Breaker) MarshalJSON() ([]byte, error) {
	return json.Marshal(object{"failures": b.Failures}.set("probe_initial", b.ProbeInitial).set("probe_max", b.ProbeMax).
		set("give_up_after", b.GiveUpAfter))
}

// UnmarshalJSON reads a Breaker of the HTTP API.
func (b *Breaker) UnmarshalJSON(data []byte) error {
	var read struct {
		Failures     int
		ProbeInitial duration `json:"probe_initial"`
		ProbeMax     duration `json:"probe_max"`
		GiveUpAfter  duration `json:"give_up_after"`
	}
	err := json.Unmarshal(data, &read)
	*b = Breaker{read.Failures, time.Duration(read.ProbeInitial), time.Duration(read.ProbeMax), time.Duration(read.GiveUpAfter)}
	return err
}

// GateHold is how long a run holds a gate's permit.
type GateHold string

// The periods for which a permit is held.
const (
	HoldExecution GateHold = "EXECUTION" // While a TaskTracker executes the run.
	HoldRun       GateHold = "RUN"       // From the run's first start to its end, including retries and steps.
)

// KeyLimits override a gate's limits for one key.
type KeyLimits struct {
	Concurrency *int   `json:"concurrency,omitempty"` // The maximum number of permits. 0 pauses the key.
	Rate        string `json:"rate,omitempty"`        // The maximum rate of starts.
	Burst       int    `json:"burst,omitempty"`       // The burst of Rate.
	Weight      int    `json:"weight,omitempty"`      // The key's share when keys compete. Default: 1.
}

// GateInfo is a gate with its current use.
type GateInfo struct {
	Name        string     // The gate's name.
	Limits      GateLimits // The current limits.
	Revision    int        // A counter that increases with each change.
	Declared    bool       // Whether jobs declared the limits, as opposed to an operator.
	Permits     int        // The permits in use.
	ReadyRuns   int        `json:"ready_runs"`   // The runs that are due but have not started.
	HaltedKeys  int        `json:"halted_keys"`  // The keys that a failure has closed.
	TrippedKeys int        `json:"tripped_keys"` // The keys whose breaker has tripped.
}

// Gates manages the gates of one node group.
type Gates struct {
	client    *Client
	nodeGroup string
}

// Gates returns the gates of a node group.
func (c *Client) Gates(nodeGroup string) Gates { return Gates{c, nodeGroup} }

// List returns all gates of the node group.
func (g Gates) List(ctx context.Context) ([]GateInfo, error) {
	return list[GateInfo](g.client, g.path(), "gates", object{}).All(ctx)
}

// Get returns one gate.
func (g Gates) Get(ctx context.Context, name string) (GateInfo, error) {
	var response struct{ Gate GateInfo }
	err := g.client.request(ctx, get(g.path(name), "gate"), &response)
	return response.Gate, err
}

// Set creates a gate or replaces its limits. From then on, the limits that jobs declare are ignored.
func (g Gates) Set(ctx context.Context, name string, limits GateLimits) error {
	return g.client.request(ctx, post(g.path(name), object{"limits": limits}, "changed"), &None{})
}

// Override replaces the limits of one key. Nil limits remove the override.
func (g Gates) Override(ctx context.Context, name, key string, limits *KeyLimits) error {
	return g.client.request(ctx, post(g.path(name, "override"), object{"key": key}.set("limits", limits), "changed"), &None{})
}

// Release reopens a key that a failure has halted.
func (g Gates) Release(ctx context.Context, name, key string) error {
	return g.client.request(ctx, post(g.path(name, "release"), object{"key": key}, "changed"), &None{})
}

// ResetBreaker lets the runs of a tripped key start, and returns false if the key had not tripped. It never reopens a halted key.
func (g Gates) ResetBreaker(ctx context.Context, name, key string) (bool, error) {
	return g.client.change(ctx, g.path(name, "release"), object{"key": key, "breaker": true})
}

// Delete deletes a gate that has no active runs and no halted keys.
func (g Gates) Delete(ctx context.Context, name string) error {
	return g.client.request(ctx, call{method: http.MethodDelete, path: g.path(name), field: "committed"}, &None{})
}

func (g Gates) path(parts ...string) string {
	return apiPath(append([]string{"groups", g.nodeGroup, "gates"}, parts...)...)
}

// encodeInto sets the gate of a job or step. A key without a gate is sent too, so that the cluster reports the mistake.
func (g *Gate) encodeInto(target, keyFields object) {
	if g != nil {
		target["gate"] = nil
		keyFields.set("name", g.Name).set("limits", g.Limits)
	}
	target.set("gate", keyFields)
}
