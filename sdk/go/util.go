package raftsman

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// warningInterval limits repeated warnings during an outage.
	warningInterval = 30 * time.Second
	// recentMax is the number of finished executions or feedback items that are remembered to recognize a redelivery.
	recentMax = 16384
)

// Ptr returns a pointer to value, for the options in which zero differs from unset. It is the same as new(value).
//
//go:fix inline
func Ptr[T any](value T) *T { return new(value) }

// latestStamp holds the milliseconds and the 12-bit counter of the latest orderedID. It grows even if the clock is set back.
var latestStamp atomic.Int64

// orderedID returns a UUIDv7 as 32 hexadecimal digits, which sorts after all earlier ones of this process. The cluster deletes expired
// task ids and idempotency keys much faster if they are ordered by time.
func orderedID() string {
	random := randomBytes(8)
	random[0] = random[0]&0x3f | 0x80 // The UUID variant.
	for {
		latest := latestStamp.Load()
		if stamp := max(latest+1, time.Now().UnixMilli()<<12); latestStamp.CompareAndSwap(latest, stamp) {
			return fmt.Sprintf("%012x7%03x%x", stamp>>12, stamp&0xfff, random)
		}
	}
}

func randomBytes(count int) []byte {
	random := make([]byte, count)
	rand.Read(random) // It never returns an error.
	return random
}

func newWho(nodeGroup, identity string) Who {
	return Who{NodeGroup: nodeGroup, Identity: identity, Start: mathrand.Uint64N(1<<53) | 1}
}

func generateIdentity() string {
	host, _ := os.Hostname()
	return fmt.Sprintf("%.40s-%d-%x", host, os.Getpid(), randomBytes(2))
}

// sleep reports whether the delay passed before ctx ended.
func sleep(ctx context.Context, delay time.Duration) bool {
	select {
	case <-time.After(delay):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// protect runs application code, and converts a panic or runtime.Goexit to a PanicError.
func protect(function func() error) error {
	done := make(chan error, 1)
	go func() {
		hasReturned := false
		defer func() {
			if value := recover(); !hasReturned {
				if value == nil {
					value = "runtime.Goexit was called"
				}
				done <- &PanicError{Value: value, Stack: string(debug.Stack())}
			}
		}()
		err := function()
		if err != nil {
			_ = err.Error() // A nil pointer in an error interface panics here instead of in the caller.
			err = inspectable(err)
		}
		hasReturned = true
		done <- err
	}()
	return <-done
}

// inspectable reduces an error to its text and outcome if errors.Is or errors.As would panic, as they do for a wrapped nil pointer.
func inspectable(err error) (safe error) {
	var outcome *Outcome
	defer func() {
		if recover() == nil {
			return
		}
		if safe = errors.New(err.Error()); outcome != nil {
			safe = &Outcome{Action: outcome.Action, After: outcome.After, Why: err.Error()}
		}
	}()
	_ = errors.As(err, &outcome)
	_ = errors.As(err, new(*PanicError))
	_ = errors.Is(err, errors.New("an error that matches none in the chain"))
	return err
}

// cutAt returns the valid UTF-8 in the first bytesMax bytes.
func cutAt(text string, bytesMax int) string {
	return strings.ToValidUTF8(text[:min(len(text), bytesMax)], "")
}

// truncateMiddle returns valid UTF-8 of at most bytesMax bytes. It keeps both ends, because the cause is often at the end.
func truncateMiddle(text string, bytesMax int) string {
	const markerBytes = 40
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= bytesMax {
		return text
	}
	half := max(bytesMax-markerBytes, 0) / 2
	first, last := strings.ToValidUTF8(text[:half], ""), strings.ToValidUTF8(text[len(text)-half:], "")
	return fmt.Sprintf("%s[... %d bytes cut ...]%s", first, len(text)-len(first)-len(last), last)
}

type throttledLog struct{ next atomic.Int64 }

func (t *throttledLog) warn(logger *slog.Logger, message string, err error) {
	if t.isDue() {
		cmp.Or(logger, slog.Default()).Warn(message, "error", err)
	}
}

// isDue returns true once per interval.
func (t *throttledLog) isDue() bool {
	now, next := time.Now(), t.next.Load()
	return now.Unix() >= next && t.next.CompareAndSwap(next, now.Add(warningInterval).Unix())
}

// recent is a map that evicts its oldest key beyond recentMax entries.
type recent[V any] struct {
	values map[string]V
	order  []string
}

func (r *recent[V]) put(key string, value V) {
	if r.values == nil {
		r.values = map[string]V{}
	}
	if _, exists := r.values[key]; !exists {
		r.order = append(r.order, key)
	}
	r.values[key] = value
	if len(r.order) > recentMax {
		delete(r.values, r.order[0])
		r.order = r.order[1:]
	}
}
