// Counting, pausing and emptying node groups.

package raftsman

import (
	"cmp"
	"context"
	"time"
)

// GroupInfo is the state of a node group.
type GroupInfo struct {
	Name    string      // The node group's name.
	Workers int         `json:"tasktrackers_online"` // The number of TaskTrackers that are online.
	Slots   int         // Their total concurrency.
	Counts  GroupCounts // The sizes of its queues, and its totals.
	Paused  *Pause      // Set while the node group is paused.
}

// GroupCounts has the current sizes of a node group's queues, and the totals of its finished runs.
type GroupCounts struct {
	Waiting   int // The runs that are not due yet, or wait for a retry.
	Ready     int // The runs that are due and have not started.
	Executing int // The runs that are executing.
	Suspended int // The runs of suspended jobs.
	Cron      int // The cron jobs that have future occurrences.
	Repeat    int // The repeat jobs that have future occurrences.
	Succeeded int // How many runs have ever succeeded.
	Failed    int // How many runs have ever failed permanently.
	Dead      int // How many runs have ever used up their retries or reclaims.
	Cancelled int // How many runs have ever been cancelled.
	Skipped   int // How many runs have ever been skipped.
}

// Pause describes why a node group starts no jobs.
type Pause struct {
	Since  time.Time `json:"since_time"` // When the pause began.
	By     string    // Who paused the node group.
	Reason string    // The reason that they gave.
}

// WorkerInfo describes an online TaskTracker.
type WorkerInfo struct {
	Identity  string            // The TaskTracker's name.
	Host      string            // The host on which it runs, if it reported one.
	Slots     int               `json:"capacity"` // Its concurrency.
	Executing int               // The number of its running executions.
	Kinds     []string          // The kinds that it runs. Empty means all.
	Labels    map[string]string // The labels that it offers.
	Draining  bool              // Whether it accepts no more jobs.
}

// Group manages one node group, which other libraries call a queue.
type Group struct {
	client *Client
	name   string
}

// Group returns a node group without contacting the cluster. An empty name selects [Config.NodeGroup].
func (c *Client) Group(name string) Group { return Group{c, c.groupOrDefault(name)} }

// Groups returns all node groups that the token may see.
func (c *Client) Groups(ctx context.Context) ([]GroupInfo, error) {
	return list[GroupInfo](c, apiPath("groups"), "node_groups", object{}).All(ctx)
}

func (c *Client) groupOrDefault(name string) string {
	if c == nil {
		return name
	}
	return cmp.Or(name, c.nodeGroup)
}

// Counts returns the sizes of the node group's queues. They are all 0 if it has never had a job.
func (g Group) Counts(ctx context.Context) (GroupCounts, error) {
	var response struct{ Total GroupCounts }
	err := g.client.request(ctx, get(withQuery(apiPath("jobs", "counts"), object{"node_group": g.name}), "total"), &response)
	return response.Total, err
}

// Workers returns the TaskTrackers that are online.
func (g Group) Workers(ctx context.Context) ([]WorkerInfo, error) {
	filter := object{"node_group": g.name, "type": "TASKTRACKER", "online_only": true, "page_size": defaultPageSize}
	return list[WorkerInfo](g.client, apiPath("nodes"), "nodes", filter).All(ctx)
}

// Pause lets running jobs finish, but starts no others until [Group.Resume]. It returns false if the node group was already paused.
func (g Group) Pause(ctx context.Context, reason string) (bool, error) {
	return g.client.change(ctx, apiPath("groups", g.name, "pause"), object{}.set("reason", reason))
}

// Resume ends a pause. It returns false if the node group was not paused.
func (g Group) Resume(ctx context.Context) (bool, error) {
	return g.client.change(ctx, apiPath("groups", g.name, "resume"), object{})
}

// CancelWaiting cancels the one-shot jobs that have never started, and returns their number. It spares schedules, on-demand jobs,
// retries, parked runs, steps, and the jobs that are submitted during the call. After an error, the number is that of the jobs that are
// known to be cancelled, and another call does the rest.
func (g Group) CancelWaiting(ctx context.Context, reason string) (cancelled int, err error) {
	for token := ""; ; {
		var response struct {
			Cancelled int
			Token     string `json:"next_page_token"`
		}
		body := object{}.set("reason", reason).set("page_token", token)
		err := g.client.request(ctx, post(apiPath("groups", g.name, "cancel-waiting"), body, "cancelled"), &response)
		if cancelled, token = cancelled+response.Cancelled, response.Token; err != nil || token == "" {
			return cancelled, err
		}
	}
}

// change sends a call whose response says whether it has changed anything.
func (c *Client) change(ctx context.Context, path string, body object) (bool, error) {
	var response struct{ Changed bool }
	err := c.request(ctx, post(path, body, "changed"), &response)
	return response.Changed, err
}
