// Combines the concurrent requests of one route, without changing the outcome of any of them. An item that the cluster certainly
// has not stored is sent again alone, and gets the errors and retries of a lone request. Only an unknown outcome is shared.

package raftsman

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"
)

const (
	// While a queue has this many items in flight, further ones wait and form a batch. Two goroutines never wait for each other.
	itemsInFlightMax = 2
	// They wait no longer than this, so that a slow network or an outage adds little delay.
	batchWaitMax = 10 * time.Millisecond
	// Larger batches save almost nothing more. The size stays below the 1 MiB that proxies commonly allow.
	batchItemsMax, batchBytesMax = 256, 512 << 10
)

// errSendAlone reports that a shared request had no effect, so that each of its items needs a request of its own.
var errSendAlone = errors.New("the shared request was not applied")

// batcher has no goroutine of its own while it is idle.
type batcher[R any] struct {
	// send returns one result for each encoded item, or errSendAlone. Its context ends when no caller is waiting any more.
	send func(ctx context.Context, items [][]byte) ([]R, error)

	mutex sync.Mutex
	// A queue exists only while it has a batch that is open or in flight.
	queues map[string]*batchQueue[R]
}

type batchQueue[R any] struct {
	key           string
	open          *batch[R] // The batch that items can still join.
	batches       int       // Those that are open or in flight.
	itemsInFlight int
}

type batch[R any] struct {
	members        []*batchMember[R]
	bytes, callers int
	turn           chan struct{} // Signalled when the batch is full or a request of its queue has ended.
	done           chan struct{}
	cancel         context.CancelFunc // Set once the batch is sent.
	err            error
}

type batchMember[R any] struct {
	item    []byte
	hasLeft bool
	result  R
}

// do sends an item, together with the concurrent ones that have the same key. If there are none, it calls alone at once.
func (b *batcher[R]) do(ctx context.Context, key string, item []byte, alone func() (R, error)) (R, error) {
	if len(item) > batchBytesMax/2 || ctx.Err() != nil {
		return alone()
	}
	member := &batchMember[R]{item: item}
	queue, joined, isFirst := b.join(key, member)
	if isFirst {
		members, shared := b.close(ctx, queue, joined)
		if len(members) == 0 || len(members) == 1 && members[0] == member {
			defer b.finish(queue, len(members))
			defer joined.cancel()
			return alone()
		}
		go b.sendShared(shared, queue, joined, members)
		if member.hasLeft {
			return alone()
		}
	}
	select {
	case <-joined.done:
		if joined.err != errSendAlone {
			return member.result, joined.err
		}
	case <-ctx.Done():
		if wasSent := b.leave(joined, member); wasSent {
			var zero R
			return zero, interrupted(ctx)
		}
	}
	return alone()
}

func (b *batcher[R]) join(key string, member *batchMember[R]) (queue *batchQueue[R], joined *batch[R], isFirst bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.queues == nil {
		b.queues = map[string]*batchQueue[R]{}
	}
	if queue = b.queues[key]; queue == nil {
		queue = &batchQueue[R]{key: key}
		b.queues[key] = queue
	}
	joined = queue.open
	if isFirst = joined == nil || len(joined.members) == batchItemsMax || joined.bytes+len(member.item) > batchBytesMax; isFirst {
		queue.wakeOpenBatch()
		joined = &batch[R]{turn: make(chan struct{}, 1), done: make(chan struct{})}
		queue.open = joined
		queue.batches++
	}
	joined.members, joined.bytes = append(joined.members, member), joined.bytes+len(member.item)
	return queue, joined, isFirst
}

// close is called by the first member. It waits for the batch's turn, and returns the remaining members and their request's context.
func (b *batcher[R]) close(ctx context.Context, queue *batchQueue[R], closing *batch[R]) ([]*batchMember[R], context.Context) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if queue.itemsInFlight >= itemsInFlightMax {
		b.mutex.Unlock()
		timer := time.NewTimer(batchWaitMax)
		select {
		case <-closing.turn:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		b.mutex.Lock()
	}
	// One response wakes many goroutines. Those that are already runnable get the chance to join.
	for size := 0; size < len(closing.members) && queue.open == closing; {
		size = len(closing.members)
		b.mutex.Unlock()
		runtime.Gosched()
		b.mutex.Lock()
	}
	if queue.open == closing {
		queue.open = nil
	}
	closing.members[0].hasLeft = ctx.Err() != nil
	var members []*batchMember[R]
	for _, member := range closing.members {
		if !member.hasLeft {
			members = append(members, member)
		}
	}
	queue.itemsInFlight += len(members)
	shared, cancel := context.WithCancel(context.Background())
	closing.callers, closing.cancel = len(members), cancel
	return members, shared
}

func (b *batcher[R]) sendShared(ctx context.Context, queue *batchQueue[R], sent *batch[R], members []*batchMember[R]) {
	defer sent.cancel()
	items := make([][]byte, len(members))
	for i, member := range members {
		items[i] = member.item
	}
	var results []R
	results, sent.err = b.send(ctx, items)
	for i, result := range results {
		members[i].result = result
	}
	close(sent.done)
	b.finish(queue, len(members))
}

// leave withdraws an item, unless it has been sent.
func (b *batcher[R]) leave(left *batch[R], member *batchMember[R]) (wasSent bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	member.hasLeft = true
	if left.cancel == nil {
		return false
	}
	if left.callers--; left.callers == 0 {
		left.cancel()
	}
	return true
}

func (b *batcher[R]) finish(queue *batchQueue[R], items int) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	queue.itemsInFlight -= items
	queue.wakeOpenBatch()
	if queue.batches--; queue.batches == 0 {
		delete(b.queues, queue.key)
	}
}

func (q *batchQueue[R]) wakeOpenBatch() {
	if q.open != nil {
		select {
		case q.open.turn <- struct{}{}:
		default:
		}
	}
}

// interrupted returns the error of a caller whose context ended while its item was in flight.
func interrupted(ctx context.Context) *Error {
	failure := &Error{Reason: "CANCELLED", Message: "the context was cancelled", Retryable: true, MaybeDone: true, cause: ctx.Err()}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		failure.Reason, failure.Message = "DEADLINE_EXCEEDED", "no response in time from any JobTracker"
	}
	return failure
}
