// Combines the concurrent reports of a worker, without changing the outcome of any of them. An item that the cluster certainly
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
	// While this many items are in flight, further ones wait and form a batch. Two goroutines never wait for each other.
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

	mutex         sync.Mutex
	open          *batch[R] // The batch that items can still join.
	itemsInFlight int
}

type batch[R any] struct {
	members        []*batchMember[R]
	bytes, callers int
	turn           chan struct{} // Signalled when the batch is full or another request has ended.
	done           chan struct{}
	cancel         context.CancelFunc // Set once the batch is sent.
	err            error
}

type batchMember[R any] struct {
	item    []byte
	hasLeft bool
	result  R
}

// do sends an item, together with the concurrent ones. If there are none, it calls alone at once.
func (b *batcher[R]) do(ctx context.Context, item []byte, alone func() (R, error)) (R, error) {
	if len(item) > batchBytesMax/2 || ctx.Err() != nil {
		return alone()
	}
	member := &batchMember[R]{item: item}
	joined, isFirst := b.join(member)
	if isFirst {
		members, shared := b.close(ctx, joined)
		if len(members) == 0 || len(members) == 1 && members[0] == member {
			defer b.finish(len(members))
			defer joined.cancel()
			return alone()
		}
		go b.sendShared(shared, joined, members)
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
			return zero, interrupted(ctx.Err())
		}
	}
	return alone()
}

func (b *batcher[R]) join(member *batchMember[R]) (joined *batch[R], isFirst bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	joined = b.open
	if isFirst = joined == nil || len(joined.members) == batchItemsMax || joined.bytes+len(member.item) > batchBytesMax; isFirst {
		b.wakeOpenBatch()
		joined = &batch[R]{turn: make(chan struct{}, 1), done: make(chan struct{})}
		b.open = joined
	}
	joined.members, joined.bytes = append(joined.members, member), joined.bytes+len(member.item)
	return joined, isFirst
}

// close is called by the first member. It waits for the batch's turn, and returns the remaining members and their request's context.
func (b *batcher[R]) close(ctx context.Context, closing *batch[R]) ([]*batchMember[R], context.Context) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.itemsInFlight >= itemsInFlightMax {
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
	for size := 0; size < len(closing.members) && b.open == closing; {
		size = len(closing.members)
		b.mutex.Unlock()
		runtime.Gosched()
		b.mutex.Lock()
	}
	if b.open == closing {
		b.open = nil
	}
	closing.members[0].hasLeft = ctx.Err() != nil
	var members []*batchMember[R]
	for _, member := range closing.members {
		if !member.hasLeft {
			members = append(members, member)
		}
	}
	b.itemsInFlight += len(members)
	shared, cancel := context.WithCancel(context.Background())
	closing.callers, closing.cancel = len(members), cancel
	return members, shared
}

func (b *batcher[R]) sendShared(ctx context.Context, sent *batch[R], members []*batchMember[R]) {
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
	b.finish(len(members))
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

func (b *batcher[R]) finish(items int) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.itemsInFlight -= items
	b.wakeOpenBatch()
}

func (b *batcher[R]) wakeOpenBatch() {
	if b.open != nil {
		select {
		case b.open.turn <- struct{}{}:
		default:
		}
	}
}

// interrupted returns the error of a caller whose context ended while its item was in flight.
func interrupted(cause error) *Error {
	failure := &Error{Reason: "CANCELLED", Message: "the context was cancelled", Retryable: true, MaybeDone: true, cause: cause}
	if errors.Is(cause, context.DeadlineExceeded) {
		failure.Reason, failure.Message = "DEADLINE_EXCEEDED", "no response in time from any JobTracker"
	}
	return failure
}
