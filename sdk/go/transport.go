// The HTTP transport. It retries a request on the next JobTracker, always with the same idempotency key and body.

package raftsman

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/raftsman/raftsman/sdk/go/internal/election"
	"github.com/raftsman/raftsman/sdk/go/internal/flow"
)

const (
	// After this time without progress, the next JobTracker is tried.
	attemptTimeout = 5 * time.Second
	// Long polls return within a second. The short timeout detects a frozen leader before the lease expires.
	longPollTimeout = 2500 * time.Millisecond
	// The exponential backoff applies after every JobTracker has been tried.
	backoffMin, backoffMax = 50 * time.Millisecond, time.Second
	// A leader that gave no response is not preferred for this long, because only its peers may be able to reach it.
	unreachableFor = 5 * time.Minute
	// The largest responses hold 4 MiB of protobuf, which JSON escapes and base64 make several times as long.
	responseBytesMax = 64 << 20
)

type transport struct {
	access           *access
	pools            []*http.Client // The connections of each address.
	current          atomic.Int32
	unreachableUntil []atomic.Int64
	elections        election.Watch
	warnings, advice throttledLog
	plans            planLog
	logger           *slog.Logger
	// retriesSetupErrors treats a TLS problem like an outage, for the clients of New.
	retriesSetupErrors bool
	// recorder receives the submits in place of a cluster, and all other calls fail.
	recorder *Recorder
}

var (
	// errAbandoned ends an attempt that should be repeated on a new leader.
	errAbandoned     = errors.New("another JobTracker is the leader")
	errStalled       = errors.New("the attempt made no progress")
	errBatchRejected = errors.New("the shared request was rejected and had no effect")
	errNotAdmitted   = errors.New("no caller is waiting for the request")
)

func newTransport(access *access, logger *slog.Logger) *transport {
	count := len(access.addresses)
	t := &transport{access: access, logger: logger, unreachableUntil: make([]atomic.Int64, count)}
	for range access.addresses {
		t.pools = append(t.pools, access.httpClient())
	}
	t.elections = election.Watch{Count: count, Current: &t.current, Subscribe: t.subscribe, FindLeader: t.findLeader}
	return t
}

// call describes one API request.
type call struct {
	method, path   string
	body           any           // A json.RawMessage is sent unchanged.
	key            string        // The idempotency key. Default: a generated one.
	submitter      string        // The execution that makes this submit.
	attemptTimeout time.Duration // Default: attemptTimeout.
	// field is in every success of this call. If count is not 0, it is a list of that length.
	field string
	count int
	// isFirstPoll makes a web page a final error, because it probably means that the address is wrong.
	isFirstPoll bool
	// isShared marks a request with several callers. No rejection replaces an unknown outcome.
	isShared bool
	// isIndivisible omits the header of a shared request.
	isIndivisible bool
	// admit waits until an attempt may start, and sets the other fields. It returns nil to end the call, or a function for the attempt's end.
	admit    func(*call) (onEnd func(*Error))
	timeouts int // How many attempts have timed out.
	// uploads limits the attempts in flight, if the request is large.
	uploads *flow.Window
	// isSingleAttempt leaves the retries to the caller.
	isSingleAttempt bool
	// onSlowDownload is called at intervals while a slow response makes progress. It must not block.
	onSlowDownload func()
}

func get(path, field string) call { return call{method: http.MethodGet, path: path, field: field} }

func post(path string, body any, field string) call {
	return call{method: http.MethodPost, path: path, body: body, field: field}
}

// send retries until a JobTracker responds or ctx ends. It returns the time at which the last attempt was sent.
func (t *transport) send(ctx context.Context, request call, response any) (time.Time, error) {
	if t.recorder != nil {
		return time.Time{}, recordingError(request)
	}
	body, isEncoded := request.body.(json.RawMessage)
	if request.body != nil && !isEncoded {
		var err error
		if body, err = json.Marshal(request.body); err != nil {
			return time.Time{}, err
		}
	}
	request.key = cmp.Or(request.key, orderedID())
	count := len(t.access.addresses)
	maybeDone, backoff, setupFailures := false, backoffMin, 0
	var firstUnknown, lastResponse *Error
	for attempts := 1; ; attempts++ {
		onEnd := func(*Error) {}
		if request.admit != nil {
			if onEnd = request.admit(&request); onEnd == nil {
				return time.Time{}, errNotAdmitted
			}
			body = request.body.(json.RawMessage)
		} else if request.uploads != nil && flow.IsLarge(len(body)) {
			leave := request.uploads.Enter(ctx, len(body))
			if leave == nil {
				return time.Time{}, interrupted(ctx.Err())
			}
			onEnd = func(*Error) { leave() }
		}
		attemptCtx, abandon := context.WithCancelCause(ctx)
		index, end := t.elections.Begin(func() { abandon(errAbandoned) })
		sent := time.Now()
		failure := t.attempt(attemptCtx, index, request, body, response)
		end()
		abandon(nil)
		onEnd(failure)
		if failure == nil {
			return sent, nil
		}
		if failure.Reason == "DEADLINE_EXCEEDED" {
			request.timeouts++
		}
		if failure.isFromOldJobTracker && t.advice.isDue() {
			cmp.Or(t.logger, slog.Default()).Error("a request of the TaskTracker is rejected and retried; "+upgradeAdvice, "error", failure)
		}
		if firstUnknown == nil && failure.MaybeDone && !failure.isProxyRejection {
			firstUnknown = failure
		}
		maybeDone = request.method != http.MethodGet && (maybeDone || failure.MaybeDone)
		if failure.status != 0 {
			lastResponse = failure
		} else if lastResponse != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			// That response explains the failure better than an attempt that the deadline cut short.
			failure, lastResponse.cause = lastResponse, ctx.Err()
		}
		failure.MaybeDone = maybeDone
		if failure.Retryable && context.Cause(attemptCtx) == errAbandoned {
			attempts--
			continue
		}
		if !t.retriesSetupErrors && errors.As(failure, new(setupError)) {
			setupFailures++
			failure.Retryable = setupFailures < count
		}
		// Even if this call ends here, the next one should not start at an address that has failed.
		if isOutage(failure) && !errors.Is(ctx.Err(), context.Canceled) {
			t.current.CompareAndSwap(int32(index), int32((index+1)%count))
		}
		// A rate limit rejects a large shared batch, but this one may not split any more. Without the header, it can have any size.
		if request.isShared && firstUnknown != nil && failure.Reason == "REQUEST_TOO_LARGE" && !request.isIndivisible {
			request.isIndivisible = true
			continue
		}
		if request.isShared && !failure.Retryable {
			if firstUnknown != nil {
				return sent, firstUnknown
			} else if failure.status != 0 {
				return sent, errBatchRejected
			}
		}
		if !failure.Retryable || request.isSingleAttempt || ctx.Err() != nil {
			return sent, failure
		}
		wait := failure.retryAfter
		if attempts%count == 0 {
			if backoff == backoffMax {
				t.warnings.warn(t.logger, "no JobTracker completed the request; retrying", failure)
			}
			wait = max(wait, jittered(backoff))
			backoff, setupFailures = min(2*backoff, backoffMax), 0
		}
		// An attempt that the deadline cuts short would turn a certain outcome into an unknown one.
		if deadline, ok := ctx.Deadline(); ok && wait > 0 && time.Until(deadline) < wait+backoffMin {
			failure.cause = errors.Join(failure.cause, context.DeadlineExceeded)
			return sent, failure
		}
		if !sleep(ctx, wait) {
			failure.cause = errors.Join(failure.cause, ctx.Err())
			return sent, failure
		}
	}
}

func (t *transport) closeIdleConnections() {
	for _, pool := range t.pools {
		pool.CloseIdleConnections()
	}
}

func jittered(backoff time.Duration) time.Duration {
	return backoff/2 + rand.N(backoff/2)
}

func (t *transport) attempt(parent context.Context, index int, request call, body []byte, result any) *Error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	timeout, allowance := cmp.Or(request.attemptTimeout, attemptTimeout), flow.UploadAllowance(len(body), request.timeouts)
	// A poll must try another connection within the lease.
	if timeout == longPollTimeout {
		allowance = 0
	}
	timer := time.AfterFunc(timeout+allowance, func() { cancel(errStalled) })
	defer timer.Stop()
	// net/http itself resends a request whose pooled connection breaks, and the first copy may have arrived.
	var connections atomic.Int32
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }})
	address := t.access.addresses[index]
	message, err := http.NewRequestWithContext(ctx, request.method, address.String()+request.path, bytes.NewReader(body))
	if err != nil {
		return invalid("addresses", "%v", err)
	}
	// A small body stays unwrapped, so that net/http writes it together with the headers.
	if allowance > 0 {
		message.GetBody = func() (io.ReadCloser, error) {
			return io.NopCloser(flow.ProgressReader{Source: bytes.NewReader(body), Timer: timer, Timeout: timeout + allowance}), nil
		}
		message.Body, _ = message.GetBody()
	}
	if body != nil {
		message.Header.Set("Content-Type", "application/json")
	}
	if request.method != http.MethodGet {
		message.Header.Set("Idempotency-Key", request.key)
	}
	if request.isShared && !request.isIndivisible {
		message.Header.Set("X-Raftsman-Shared", "1")
	}
	if request.path == "/v1/poll" || request.path == "/v1/polls" {
		message.Header.Set("X-Raftsman-Process", processNumber())
	}
	if request.submitter != "" {
		message.Header.Set("X-Raftsman-Submitter", request.submitter)
	}
	var text bytes.Buffer
	response, err := t.do(index, message)
	if err == nil {
		defer response.Body.Close()
		text.Grow(int(min(response.ContentLength, responseBytesMax)) + bytes.MinRead)
		source := flow.WatchDownload(io.LimitReader(response.Body, responseBytesMax), request.onSlowDownload)
		_, err = text.ReadFrom(flow.ProgressReader{Source: source, Timer: timer, Timeout: timeout})
	}
	if err != nil {
		failure := &Error{Reason: "NO_JOBTRACKER", Retryable: true, MaybeDone: connections.Load() > 0, cause: err}
		failure.Message = redact(fmt.Sprintf("no response from %s (%v); check RAFTSMAN_ADDR and the JobTrackers", address.Host, err))
		if parent.Err() == nil {
			t.unreachableUntil[index].Store(time.Now().Add(unreachableFor).Unix())
		}
		if context.Cause(ctx) == errStalled || errors.Is(ctx.Err(), context.DeadlineExceeded) {
			// If the server has vanished, each pooled connection would cost another timeout. A slow handshake is left to finish.
			if connections.Load() > 0 {
				t.pools[index].CloseIdleConnections()
			}
			failure.Reason, failure.Message, failure.cause = "DEADLINE_EXCEEDED", "no response in time from "+address.Host, parent.Err()
		} else if ctx.Err() != nil {
			failure.Reason, failure.Message, failure.cause = "CANCELLED", "the context was cancelled", parent.Err()
		}
		return failure
	}
	if failure := readResponse(request, response, text.Bytes(), result); failure != nil {
		if connections.Load() > 1 {
			failure.MaybeDone, failure.isProxyRejection = true, false
		}
		return failure
	}
	// A response with jobs can be large, and has no plan.
	if _, hasJobs := result.(jobsResponse); request.method == http.MethodPost && request.attemptTimeout != longPollTimeout && !hasJobs {
		t.plans.add(t.logger, text.Bytes())
	}
	// Going to the leader saves the forwarding of later requests.
	if leader, ok := t.findLeader(response.Header.Get(election.LeaderHeader)); ok && parent.Err() == nil {
		t.current.Store(int32(leader))
	}
	return nil
}

func (t *transport) subscribe(ctx context.Context, index int) (*http.Response, error) {
	message, err := http.NewRequestWithContext(ctx, http.MethodGet, t.access.addresses[index].String()+apiPath("leadership"), nil)
	if err != nil {
		return nil, err
	}
	return t.do(index, message)
}

func (t *transport) do(index int, message *http.Request) (*http.Response, error) {
	if token := t.access.currentToken(); token != "" {
		message.Header.Set("Authorization", "Bearer "+token)
	}
	return t.pools[index].Do(message)
}

// findLeader returns the index of the configured address that equals an advertised one, unless that JobTracker was unreachable.
func (t *transport) findLeader(leader string) (int, bool) {
	for index, address := range t.access.addresses {
		if address.Host == leader && (index == int(t.current.Load()) || time.Now().Unix() >= t.unreachableUntil[index].Load()) {
			return index, true
		}
	}
	return 0, false
}
