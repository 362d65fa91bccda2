// The checkpoints of one execution. Once it has parked or broken a rule, every further call returns the same error, which also becomes
// the outcome even if the job ignores it. After a stop or a failure no Once starts its function, except for cleanup after a stop. One that
// has started still stores its result, unless the stop has interrupted it.

package raftsman

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"
)

// The cluster's limits.
const (
	checkpointNameBytesMax, checkpointBytesMax = 128, 64 << 10
	checkpointsMax                             = 1000
	waitMax                                    = 366 * 24 * time.Hour
)

// storeGrace is how long finished work may take to be stored after its context has ended. It is shorter than abandonDelay.
const storeGrace = time.Second

type checkpointState struct {
	scope string
	halt  atomic.Pointer[error]
	open  openCalls
	order waitOrder

	// isAtMostOnce is set by the job's option, or when the cluster has confirmed the mark.
	isAtMostOnce atomic.Bool

	// mutex is held while a wait is sent, so that no Once starts whose result the parked run could not store.
	mutex     sync.Mutex
	needsRead bool
	entries   map[string]*checkpointEntry
	onceCount int
	nested    map[string]nestedCalls
}

// nestedCalls has the numbers of the calls that began while a failed Once ran.
type nestedCalls struct{ after, last int }

type checkpointEntry struct {
	kind     CheckpointKind
	stored   *Checkpoint
	isUsed   bool
	number   int    // The position of its latest call among the Once calls, counted from 1.
	sequence uint64 // The highest one that is stored or was sent.
}

// onceKey marks the context of a Once function with the checkpoint's name.
type onceKey struct{}

func (e *Execution) once(ctx context.Context, name string, function func(context.Context) (any, error)) ([]byte, error) {
	if stored, err := e.beginOnce(ctx, name); err != nil {
		return nil, err
	} else if stored != nil {
		return stored.Value, nil
	}
	c, hasSucceeded := &e.checkpoints, false
	defer func() {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		c.open.removeOnce(name)
		if !hasSucceeded {
			c.nested[name] = nestedCalls{c.entries[name].number, c.onceCount}
			delete(c.entries, name)
		}
	}()
	// The call is now listed as running, so a concurrent failure of the job cannot miss it.
	if err := e.checkCanStartOnce(ctx); err != nil {
		return nil, err
	}
	callerDone := ctx.Done()
	ctx, release := e.shield(context.WithValue(ctx, onceKey{}, name))
	defer release()
	value, err := e.callOnceFunction(ctx, callerDone, name, function)
	if err != nil {
		return nil, err
	}
	hasSucceeded = true
	return e.storeValue(ctx, name, value, 0)
}

// beginOnce returns nil if the function has to run.
func (e *Execution) beginOnce(ctx context.Context, name string) (*Checkpoint, error) {
	c := &e.checkpoints
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if err := e.checkCanStartOnce(ctx); err != nil {
		return nil, err
	}
	entry, err := e.claim(ctx, name, CheckpointResult)
	if err != nil {
		return nil, err
	}
	c.releaseNested(name)
	c.onceCount++
	entry.number = c.onceCount
	if entry.stored == nil {
		if len(c.entries) > checkpointsMax && c.count() > checkpointsMax {
			return nil, c.fail(fmt.Errorf("checkpoint %q: the run already has the maximum of %d checkpoints; keep a cursor instead of one for each item",
				name, checkpointsMax))
		}
		c.open.addOnce(name)
	}
	return entry.stored, nil
}

// releaseNested lets another attempt at a failed Once repeat the calls that its last attempt finished. It requires the mutex.
func (c *checkpointState) releaseNested(name string) {
	nested, found := c.nested[name]
	if !found {
		return
	}
	delete(c.nested, name)
	for _, entry := range c.entries {
		if entry.stored != nil && nested.after < entry.number && entry.number <= nested.last {
			entry.isUsed = false
		}
	}
}

// count omits the cursors that were loaded but never saved. It requires the mutex.
func (c *checkpointState) count() (count int) {
	for _, entry := range c.entries {
		if entry.kind != CheckpointCursor || entry.sequence > 0 {
			count++
		}
	}
	return count
}

func (e *Execution) readCursor(ctx context.Context, name string) (*Checkpoint, error) {
	e.checkpoints.mutex.Lock()
	defer e.checkpoints.mutex.Unlock()
	entry, err := e.claim(ctx, name, CheckpointCursor)
	if err != nil {
		return nil, err
	}
	return entry.stored, nil
}

func (e *Execution) save(ctx context.Context, name string, value any) error {
	if e.isStopped() && !isCleanup(ctx) {
		return e.ctx.Err()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	sequence, err := e.nextSequence(ctx, name)
	if err == nil {
		_, err = e.storeValue(ctx, name, value, sequence)
	}
	return err
}

func (e *Execution) nextSequence(ctx context.Context, name string) (uint64, error) {
	e.checkpoints.mutex.Lock()
	defer e.checkpoints.mutex.Unlock()
	entry, err := e.claim(ctx, name, CheckpointCursor)
	if err != nil {
		return 0, err
	}
	entry.sequence++
	return entry.sequence, nil
}

// storeValue stores a cursor, or a result if sequence is 0. It returns the value that the cluster now has.
func (e *Execution) storeValue(ctx context.Context, name string, value any, sequence uint64) ([]byte, error) {
	c := &e.checkpoints
	data, err := encodeResult(value)
	if err != nil {
		return nil, c.fail(fmt.Errorf("checkpoint %q: cannot encode the value: %w", name, err))
	}
	if len(data) > checkpointBytesMax {
		return nil, c.fail(fmt.Errorf("checkpoint %q: the value has %d bytes, but the limit is %d; store a reference to the data instead",
			name, len(data), checkpointBytesMax))
	}
	write := checkpointWrite{name: name, operation: "result", value: data, sequence: sequence}
	if sequence > 0 {
		write.operation = "cursor"
	}
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(storeGrace, cancel) })()
	stored, err := e.write(extended, write)
	if err != nil {
		return nil, err
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	// The responses to concurrent saves can arrive in any order.
	if entry := c.entries[name]; entry.stored == nil || stored.Sequence > entry.stored.Sequence {
		entry.stored = &stored
	}
	return stored.Value, nil
}

// claim checks the use of a name, and records it. It requires the mutex.
func (e *Execution) claim(ctx context.Context, name string, kind CheckpointKind) (*checkpointEntry, error) {
	c := &e.checkpoints
	if err := e.checkActive(); err != nil {
		return nil, err
	}
	if name == "" || len(name) > checkpointNameBytesMax || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return nil, c.fail(fmt.Errorf("checkpoint %q: the name must be 1 to %d bytes of printable text", name, checkpointNameBytesMax))
	}
	if c.entries == nil {
		c.entries, c.nested = map[string]*checkpointEntry{}, map[string]nestedCalls{}
	}
	if c.needsRead {
		all, err := e.steps.backend.readCheckpoints(ctx)
		if err != nil {
			return nil, c.failIfRejected(ctx, fmt.Errorf("checkpoint %q: %w", name, err))
		}
		for i, stored := range all {
			c.order.remember(&all[i])
			c.entries[stored.Name] = &checkpointEntry{kind: stored.Kind, stored: &all[i], sequence: stored.Sequence}
		}
		c.needsRead = false
	}
	entry := c.entries[name]
	switch {
	case entry == nil:
		entry = &checkpointEntry{kind: kind}
		c.entries[name] = entry
	case entry.kind != kind:
		return nil, c.fail(fmt.Errorf("checkpoint %q: it has the kind %s, but is used as %s; choose another name", name, entry.kind, kind))
	case entry.isUsed && kind != CheckpointCursor:
		return nil, c.fail(fmt.Errorf("checkpoint %q: the name was already used in this execution; in a loop, add a key to it", name))
	}
	entry.isUsed = true
	return entry, nil
}

func (e *Execution) write(ctx context.Context, write checkpointWrite) (Checkpoint, error) {
	response, err := e.sendCheckpoint(ctx, write)
	e.checkpoints.order.noteActivity(0)
	return response.Checkpoint, err
}

func (e *Execution) sendCheckpoint(ctx context.Context, write checkpointWrite) (none checkpointResponse, _ error) {
	if err := e.checkActive(); err != nil && write.operation != "result" {
		return none, err
	}
	write.progress = e.log.lastProgress()
	response, err := e.steps.backend.writeCheckpoint(ctx, write)
	if err != nil {
		return none, e.checkpoints.failIfRejected(ctx, fmt.Errorf("%s: %w", write.subject(), err))
	}
	if response.Park {
		// This replaces the failure of a concurrent call, because the cluster parks the run whatever its outcome is.
		var parked error = &outcomeError{Outcome{Action: ActionLater, Why: write.subject() + ": " + ErrParked.Error()}, ErrParked}
		e.checkpoints.halt.Store(&parked)
		return none, parked
	}
	return response, nil
}

func (e *Execution) checkActive() error {
	if e.steps.backend == nil {
		return errNoBackend
	}
	return e.checkpoints.haltOr(nil)
}

func (c *checkpointState) failIfRejected(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, ErrUnavailable) {
		return err
	}
	return c.fail(err)
}

// fail makes the run fail without a retry, unless the execution has already halted. It returns the error that applies.
func (c *checkpointState) fail(err error) error {
	c.halt.CompareAndSwap(nil, new(Permanent(err)))
	return *c.halt.Load()
}

// haltOr returns the error that halted the execution, and otherwise err.
func (c *checkpointState) haltOr(err error) error {
	if halt := c.halt.Load(); halt != nil {
		return *halt
	}
	return err
}
