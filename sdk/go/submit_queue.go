// Queues submits and combines them into batches. A submit is sent only when each earlier one with the same order key has ended, or
// precedes it in the same batch. A lone submit waits for no timer, and an idle client has no goroutine.

package raftsman

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/raftsman/raftsman/sdk/go/internal/flow"
)

const (
	// While a queue has this many unfinished batches, further submits wait and form a larger one.
	queueBatchesMax = 2
	// A batch with the maximum number of jobs cannot grow, so it has a higher limit.
	queueFullBatchesMax = 4
	// A batch of this size shows that its queue is under load. A second batch then waits for the first, because each request costs the
	// cluster a log entry. It waits only until batchWaitMax after the start of the first, which may be stalled or on a slow link.
	loadedJobsMin = 16
	// Two batches fit into the window.
	submitBatchBytesMax = 256 << 10
)

type submitQueues struct {
	client *Client
	window *flow.Window
	linger time.Duration

	// The mutex also guards the changing fields of all queues, submits and requests.
	mutex   sync.Mutex
	queues  map[queueName]*submitQueue
	latest  map[orderKey]*pendingSubmit // The latest unfinished submit of each key.
	submits uint64
}

// queueName is equal for submits that may share a request. The cluster rejects a whole request for a group that is full or forbidden.
type queueName struct {
	nodeGroup, feedbackGroup string
	submitter                string
	unshared                 *pendingSubmit
}

// orderKey is equal for jobs that must be accepted in call order.
type orderKey struct{ nodeGroup, gate, gateKey, taskID string }

// submitQueue exists only while it has submits.
type submitQueue struct {
	name             queueName
	ready            []*pendingSubmit // The submits that wait for no predecessor.
	submits, senders int
	isGathering      bool        // A sender is about to take a batch.
	peakJobs         int         // The size of the largest recent batch. It halves with each smaller one.
	lingering        *time.Timer // Set while the latest batch holds the next one back.
	lastError        *Error      // Why the queue is held up, until one of its requests succeeds.
}

// pendingSubmit is one job, or the list of a call such as SubmitMany.
type pendingSubmit struct {
	ctx            context.Context
	body           []byte // The body, if the submit is sent alone.
	listLength     int    // This is 0 for a single job.
	idempotencyKey string
	keys           []orderKey

	number             uint64
	queue              *submitQueue
	successors         []*pendingSubmit // The next submit of each of its keys.
	predecessors       int
	precedesAnother    bool // A successor is in the same batch.
	isTaken, isSettled bool
	request            *submitRequest

	done    chan struct{}
	results []SubmitResult
	err     error
}

func newSubmitQueues(client *Client) *submitQueues {
	return &submitQueues{
		client: client, window: flow.NewWindow(), linger: batchWaitMax,
		queues: map[queueName]*submitQueue{}, latest: map[orderKey]*pendingSubmit{},
	}
}

// orderKeys includes every gate, because only the cluster knows which gates are ordered.
func orderKeys(requests []Request) (keys []orderKey) {
	for i := range requests {
		request := &requests[i]
		if request.Gate != nil && request.Gate.Name != "" {
			keys = append(keys, orderKey{nodeGroup: request.NodeGroup, gate: request.Gate.Name, gateKey: request.GateKey})
		}
		if request.Debounce != nil || request.OnConflict == ConflictReplace {
			keys = append(keys, orderKey{nodeGroup: request.NodeGroup, taskID: request.TaskID})
		}
	}
	return keys
}

// do waits for the outcome of a submit, or until its context ends.
func (q *submitQueues) do(submit *pendingSubmit, name queueName) ([]SubmitResult, error) {
	submit.done = make(chan struct{})
	q.add(submit, name)
	select {
	case <-submit.done:
	case <-submit.ctx.Done():
		q.mutex.Lock()
		// A request that has the submit's own context ends now too, and has the more exact error.
		if submit.request == nil || !submit.request.isAlone {
			submit.withdraw(submit.ctx.Err())
		}
		q.mutex.Unlock()
		<-submit.done
	}
	return submit.results, submit.err
}

func (q *submitQueues) add(submit *pendingSubmit, name queueName) {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	if submit.queue = q.queues[name]; submit.queue == nil {
		submit.queue = &submitQueue{name: name}
		q.queues[name] = submit.queue
	}
	q.submits++
	submit.number = q.submits
	submit.queue.submits++
	for _, key := range submit.keys {
		if previous := q.latest[key]; previous != nil && previous != submit {
			previous.successors = append(previous.successors, submit)
			submit.predecessors++
		}
		q.latest[key] = submit
	}
	if submit.predecessors == 0 {
		q.makeReady(submit)
	}
}

func (q *submitQueues) makeReady(submit *pendingSubmit) {
	submit.queue.ready = append(submit.queue.ready, submit)
	q.startSender(submit.queue)
}

func (q *submitQueues) startSender(queue *submitQueue) {
	hasRoom := queue.senders < queueBatchesMax && queue.lingering == nil || len(queue.ready) >= batchItemsMax && queue.senders < queueFullBatchesMax
	if len(queue.ready) > 0 && !queue.isGathering && hasRoom {
		queue.isGathering = true
		queue.senders++
		go q.sendNextBatch(queue)
	}
}

func (q *submitQueues) sendNextBatch(queue *submitQueue) {
	batch := q.gather(queue)
	q.send(queue, batch)
	q.mutex.Lock()
	defer q.mutex.Unlock()
	for _, submit := range batch {
		for _, key := range submit.keys {
			if q.latest[key] == submit {
				delete(q.latest, key)
			}
		}
		for _, next := range submit.successors {
			if next.predecessors--; next.predecessors == 0 && !next.isTaken {
				q.makeReady(next)
			}
		}
	}
	if queue.submits -= len(batch); queue.submits == 0 {
		delete(q.queues, queue.name)
	}
	if queue.senders--; queue.senders == 0 {
		queue.stopLingering()
	}
	q.startSender(queue)
}

// gather lets the goroutines that are already runnable join the batch, because one response wakes many of them.
func (q *submitQueues) gather(queue *submitQueue) []*pendingSubmit {
	q.mutex.Lock()
	defer q.mutex.Unlock()
	for size := 0; size < len(queue.ready) && len(queue.ready) < batchItemsMax; {
		size = len(queue.ready)
		q.mutex.Unlock()
		runtime.Gosched()
		q.mutex.Lock()
	}
	batch := queue.takeBatch()
	queue.isGathering = false
	if queue.peakJobs = max(len(batch), queue.peakJobs/2); queue.peakJobs >= loadedJobsMin {
		q.startLingering(queue)
	}
	q.startSender(queue)
	return batch
}

func (q *submitQueues) startLingering(queue *submitQueue) {
	queue.stopLingering()
	var timer *time.Timer
	timer = time.AfterFunc(q.linger, func() {
		q.mutex.Lock()
		defer q.mutex.Unlock()
		if queue.lingering == timer {
			queue.lingering = nil
			q.startSender(queue)
		}
	})
	queue.lingering = timer
}

func (q *submitQueue) stopLingering() {
	if q.lingering != nil {
		q.lingering.Stop()
		q.lingering = nil
	}
}

// takeBatch removes the oldest ready submits, each with the successors that wait only for this batch. It returns them in call order.
func (q *submitQueue) takeBatch() (batch []*pendingSubmit) {
	bytes, predecessorsTaken := 0, map[*pendingSubmit]int{}
	var take func(*pendingSubmit) bool
	take = func(submit *pendingSubmit) bool {
		if len(batch) == batchItemsMax || len(batch) > 0 && bytes+len(submit.body) > submitBatchBytesMax {
			return false
		}
		batch, bytes, submit.isTaken = append(batch, submit), bytes+len(submit.body), true
		for _, next := range submit.successors {
			if predecessorsTaken[next]++; predecessorsTaken[next] == next.predecessors && next.queue == q {
				take(next)
			}
		}
		return true
	}
	for len(q.ready) > 0 && take(q.ready[0]) {
		q.ready[0] = nil
		q.ready = q.ready[1:]
	}
	for _, submit := range batch {
		submit.precedesAnother = slices.ContainsFunc(submit.successors, func(next *pendingSubmit) bool { return next.isTaken })
	}
	slices.SortFunc(batch, func(a, b *pendingSubmit) int { return cmp.Compare(a.number, b.number) })
	return batch
}
