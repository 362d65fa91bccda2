// Combines the polls of a process's idle TaskTrackers into one request. A poll that gets no response from it is sent again alone, so
// each TaskTracker meets its own errors.

package raftsman

import (
	"context"
	"encoding/json"
	"sync"
	"time"
)

const (
	// The cluster responds to a process's polls at the same moment, so a TaskTracker that takes longer than this is busy.
	pollJoinWait = 10 * time.Millisecond
	// sharedPollsMax is the API's limit.
	sharedPollsMax = 1000
)

// pollGroups has the running TaskTrackers of each connection setting. Its mutex also guards the groups.
var pollGroups = struct {
	sync.Mutex
	bySettings map[accessSettings]*pollGroup
}{bySettings: map[accessSettings]*pollGroup{}}

type pollGroup struct {
	settings accessSettings
	trackers int
	waiting  []*sharedPoll
	timer    *time.Timer
}

type sharedPoll struct {
	transport *transport
	request   pollRequest
	// The other fields are set when done is closed.
	done     chan struct{}
	response json.RawMessage
	sent     time.Time
}

// joinPollGroup adds a TaskTracker, which must call leave.
func joinPollGroup(settings accessSettings) *pollGroup {
	pollGroups.Lock()
	defer pollGroups.Unlock()
	group := pollGroups.bySettings[settings]
	if group == nil {
		group = &pollGroup{settings: settings}
		pollGroups.bySettings[settings] = group
	}
	group.trackers++
	return group
}

func (g *pollGroup) leave() {
	pollGroups.Lock()
	defer pollGroups.Unlock()
	if g.trackers--; g.trackers == 0 {
		delete(pollGroups.bySettings, g.settings)
	}
}

// poll reports false if the request must be sent alone. The end of ctx does not abort the shared request.
func (g *pollGroup) poll(ctx context.Context, t *transport, request pollRequest) (response pollResponse, sent time.Time, ok bool) {
	own := &sharedPoll{transport: t, request: request, done: make(chan struct{})}
	pollGroups.Lock()
	if g.waiting = append(g.waiting, own); len(g.waiting) >= min(g.trackers, sharedPollsMax) {
		g.flush()
	} else if g.timer == nil {
		g.timer = time.AfterFunc(pollJoinWait, func() {
			pollGroups.Lock()
			defer pollGroups.Unlock()
			g.flush()
		})
	}
	pollGroups.Unlock()
	select {
	case <-own.done:
		response.Limits = defaultLimits
		ok = own.response != nil && response.decode(own.response) == nil && response.Lease > 0
		return response, own.sent, ok
	case <-ctx.Done():
		return response, sent, false
	}
}

// flush requires the mutex.
func (g *pollGroup) flush() {
	if g.timer != nil {
		g.timer.Stop()
	}
	batch := g.waiting
	g.waiting, g.timer = nil, nil
	if len(batch) == 1 {
		close(batch[0].done)
	} else if len(batch) > 1 {
		go sendPolls(batch)
	}
}

func sendPolls(batch []*sharedPoll) {
	polls := make([]pollRequest, len(batch))
	for i, each := range batch {
		polls[i] = each.request
	}
	sender, request := batch[0].transport, post(apiPath("polls"), object{"polls": polls}, "results")
	request.count, request.attemptTimeout, request.isSingleAttempt = len(batch), longPollTimeout, true
	var response struct {
		Results []struct{ Response json.RawMessage }
	}
	sent, err := sender.send(context.Background(), request, &response)
	current := sender.current.Load()
	for i, each := range batch {
		// Another client need not find out by its own timeouts that a JobTracker has failed.
		if each.transport != sender {
			each.transport.current.Store(current)
		}
		if err == nil {
			each.response, each.sent = response.Results[i].Response, sent
		} else if hasReason(err, "DEADLINE_EXCEEDED") {
			each.transport.closeIdleConnections()
		}
		close(each.done)
	}
}
