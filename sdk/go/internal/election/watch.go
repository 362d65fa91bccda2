// Package election learns of elections while requests are waiting, because a frozen leader neither responds nor closes its connections.
//
// A slow attempt starts a subscription to the leadership events of another JobTracker, the witness. The subscription stays open while
// attempts are slow, so an idle TaskTracker costs the cluster one idle connection. Each term is acted on once, so a witness with an
// outdated view cannot keep disturbing requests.
package election

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// LeaderHeader names the leader in a follower's responses.
const LeaderHeader = "x-raftsman-leader"

const (
	// This is far below the election timeout, and far above the duration of a request in a local network.
	slowAfter = 100 * time.Millisecond
	// A witness that has not responded after this time is replaced. It may be the frozen JobTracker.
	subscribeTimeout = time.Second
	// A JobTracker sends a keepalive every 15 seconds.
	readTimeout = 35 * time.Second
	// The subscription ends when no attempt has been slow for this long.
	idleTimeout = time.Minute
	// This limits the load if no JobTracker accepts the subscription, for example behind a proxy.
	retryDelay = 5 * time.Second
)

// Watch redirects attempts after an election. It refers to JobTrackers by their index in the list of configured addresses.
type Watch struct {
	Count int
	// Current is the JobTracker that gets the next attempt.
	Current *atomic.Int32
	// Subscribe opens the leadership stream of a JobTracker.
	Subscribe func(ctx context.Context, index int) (*http.Response, error)
	// FindLeader returns the JobTracker with an advertised address, if requests should go there.
	FindLeader func(address string) (index int, ok bool)

	mutex           sync.Mutex
	attempts        map[*attempt]struct{}
	unsubscribe     context.CancelFunc // It is nil while there is no subscription.
	witness         int
	term            int64
	idleAt, retryAt time.Time
}

type attempt struct {
	index   int
	abandon func()
}

type available struct {
	Term   json.Number
	Leader struct {
		Address string `json:"client_address"`
	}
}

// Begin returns the JobTracker for an attempt. Until the caller calls end, abandon is called if the attempt should be repeated at once.
func (w *Watch) Begin(abandon func()) (index int, end func()) {
	if w.Count == 1 {
		return 0, func() {}
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.attempts == nil {
		w.attempts = map[*attempt]struct{}{}
	}
	begun := &attempt{int(w.Current.Load()), abandon}
	w.attempts[begun] = struct{}{}
	timer := time.AfterFunc(slowAfter, func() { w.onSlowAttempt(begun.index) })
	return begun.index, func() {
		timer.Stop()
		w.mutex.Lock()
		defer w.mutex.Unlock()
		delete(w.attempts, begun)
	}
}

// Stop ends the subscription. The next slow attempt starts another one.
func (w *Watch) Stop() {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.stop()
}

func (w *Watch) stop() {
	if w.unsubscribe != nil {
		w.unsubscribe()
		w.unsubscribe = nil
	}
}

func (w *Watch) onSlowAttempt(slow int) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.idleAt = time.Now().Add(idleTimeout)
	if w.unsubscribe != nil && w.witness != slow || time.Now().Before(w.retryAt) {
		return
	}
	w.stop()
	ctx, cancel := context.WithCancel(context.Background())
	w.unsubscribe, w.witness = cancel, (slow+1)%w.Count
	go func(witness int) {
		for ok := true; ok; witness, ok = w.nextWitness(ctx, slow) {
			w.follow(ctx, witness, slow)
		}
	}(w.witness)
}

// nextWitness ends the subscription if it is idle, or once every JobTracker but the slow one has been tried.
func (w *Watch) nextWitness(ctx context.Context, slow int) (int, bool) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if ctx.Err() != nil {
		return 0, false
	}
	w.witness = (w.witness + 1) % w.Count
	if time.Now().After(w.idleAt) {
		w.stop()
	} else if w.witness == slow {
		w.stop()
		w.retryAt = time.Now().Add(retryDelay)
	}
	return w.witness, ctx.Err() == nil
}

// follow ignores errors, because requests still fail over after their own timeouts, and they report any lasting problem.
func (w *Watch) follow(parent context.Context, witness, slow int) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	timeout := time.AfterFunc(subscribeTimeout, cancel)
	defer timeout.Stop()
	response, err := w.Subscribe(ctx, witness)
	if err != nil {
		return
	}
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); response.StatusCode == http.StatusOK && lines.Scan() && !w.isIdle(); {
		timeout.Reset(readTimeout)
		var event struct{ Available *available }
		data, isData := bytes.CutPrefix(lines.Bytes(), []byte("data:"))
		if !isData || json.Unmarshal(data, &event) != nil || event.Available == nil {
			continue
		}
		w.onLeader(witness, event.Available)
		// Only a follower names the leader in a header. The leader could not report its own replacement.
		if response.Header.Get(LeaderHeader) == "" && (witness+1)%w.Count != slow {
			return
		}
	}
}

func (w *Watch) isIdle() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return time.Now().After(w.idleAt)
}

func (w *Watch) onLeader(witness int, event *available) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	term, _ := event.Term.Int64()
	if term <= w.term {
		return
	}
	// The first event does not show whether there was an election, but the leader is a safe choice.
	isElection := w.term != 0
	w.term = term
	target, ok := w.FindLeader(event.Leader.Address)
	if !ok {
		if !isElection {
			return
		}
		target = witness
	}
	w.Current.Store(int32(target))
	for pending := range w.attempts {
		// After an election, even the new leader may still be waiting for a request that it forwarded to the old one.
		if isElection || pending.index != target {
			pending.abandon()
		}
	}
}
