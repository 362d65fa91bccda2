package raftsman

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

// The defaults of [NewTaskTracker] and [NewListener].
const (
	DefaultSlots        = 8
	DefaultDrainTimeout = 25 * time.Second // Below the 30 seconds after which Kubernetes kills a pod.
	DefaultBlockedMax   = 8
)

// Handler is an untyped job function. It should return soon after ctx ends, and cannot succeed then if it has used ctx. An error is
// retried according to the job's options, unless it comes from [Permanent] or [Failed]. A panic fails only its own attempt.
type Handler func(ctx context.Context, job *Execution) ([]byte, error)

// Middleware wraps every execution.
type Middleware func(next Handler) Handler

// TaskTracker runs the jobs of a node group. Create it with [NewTaskTracker], and set its fields before [TaskTracker.Run].
type TaskTracker struct {
	// Client connects to the cluster.
	Client *Client
	// NodeGroup is the group whose jobs the TaskTracker runs.
	NodeGroup string
	// Identity is a name that is unique in the node group. By default, it is generated from the host name and the process id.
	Identity string
	// Slots is the maximum number of simultaneous executions, which River calls MaxWorkers. 0 means 1.
	Slots int
	// Handlers are the job functions by kind. [AddWorker] adds typed ones.
	Handlers map[string]Handler
	// Ready is called once the cluster has accepted the TaskTracker. It must return quickly.
	Ready func()
	// Fallback runs all kinds that are not in Handlers.
	Fallback Handler
	// Middleware wraps every execution. The first one is outermost.
	Middleware []Middleware
	// OnFailure is called once for each execution that fails or times out, for example to report it to an error tracker. It is not
	// called for a job that was cancelled, interrupted or parked. The result waits up to five seconds for it.
	OnFailure func(ctx context.Context, failure Failure)
	// Labels make the TaskTracker eligible for the jobs that require them.
	Labels map[string]string
	// DrainTimeout is how long running jobs may continue after the context of Run has ended. Their contexts then end, and those
	// that stop are returned to the cluster. The others keep their lease after Run has returned, until they end or the process exits.
	// 0 means no limit.
	DrainTimeout time.Duration
	// BlockedMax is how many jobs may keep running long after their timeout. Beyond that, Run drains and returns
	// [ErrTooManyBlockedJobs], because only a restart ends their goroutines. 0 means no limit.
	BlockedMax int
	// ResultsDir stores each result until the cluster acknowledges it, so that a crash does not repeat finished work. It also stores
	// the generated identity. Each TaskTracker needs its own directory.
	ResultsDir string
	// Schedules are registered in the background at each start. Their node group defaults to that of the TaskTracker.
	Schedules []Schedule
	// ScheduleClient registers the schedules if the token of Client may not submit jobs.
	ScheduleClient *Client
	// SkipSchedules switches the registration and the pruning off.
	SkipSchedules bool
	// ScheduleSet is the application's name. If it is set, the cluster prunes the application's schedules that no process declares any more.
	ScheduleSet string
	// PruneAfter is how long a schedule must be undeclared before it is pruned. Default: 10 minutes.
	PruneAfter time.Duration
	// EnforceAtMostOnce calls [Execution.AtMostOnce] before each function whose definition has [Options.AtMostOnce], if the job was
	// submitted without that option. [NewTaskTracker] sets it. If you clear it, such a run can start again.
	EnforceAtMostOnce bool
	// Decoding determines how typed job functions receive their payloads.
	Decoding Decoding
	// DecodingByKind replaces Decoding for some kinds.
	DecodingByKind map[string]Decoding
	// Logger receives failed executions and connection problems. Default: [Config.Logger].
	Logger *slog.Logger

	// isConstructed is false in a struct literal, which may run without handlers, and does not end the context of a job
	// when its function returns.
	isConstructed bool
	session       atomic.Pointer[session]
	runError      atomic.Pointer[error]
	// generatedIdentity is the identity if that lasts only as long as the process.
	generatedIdentity string
	// secretKinds holds the kinds whose definitions have a secret payload.
	secretKinds []string
	// failureHandlerKinds holds the kinds that a TaskTracker with a Fallback gets only if it names them.
	failureHandlerKinds []string
	// definedGroups holds the node group of each definition that names one, by kind.
	definedGroups map[string]string
}

// Who identifies a TaskTracker or Listener in each of its requests.
type Who struct {
	NodeGroup string `json:"node_group"`   // The node group.
	Identity  string `json:"identity"`     // The name, which may stay the same across restarts.
	Start     uint64 `json:"start_number"` // A random number that distinguishes one start from the next.
}

// NewTaskTracker returns a TaskTracker with [DefaultSlots], [DefaultDrainTimeout] and [DefaultBlockedMax].
func NewTaskTracker(client *Client, nodeGroup string) *TaskTracker {
	return &TaskTracker{
		Client: client, NodeGroup: nodeGroup, Slots: DefaultSlots, DrainTimeout: DefaultDrainTimeout, BlockedMax: DefaultBlockedMax,
		EnforceAtMostOnce: true, isConstructed: true,
	}
}

// Run runs jobs until ctx ends or an operator asks the TaskTracker to leave. It then waits for the running jobs, reports their results
// and returns nil. It waits for a cluster that is unreachable, but returns an error if the TaskTracker or a schedule is rejected.
//
// The contexts of jobs have the values of ctx, but do not end with it.
func (t *TaskTracker) Run(ctx context.Context) error {
	s := newSession(ctx, t)
	defer func() {
		if !isClosed(s.detached) {
			s.close()
		}
	}()
	if !t.session.CompareAndSwap(nil, s) {
		return errors.New("the TaskTracker is already running; create another one to run two")
	}
	defer t.session.Store(nil)
	err := t.run(ctx, s)
	t.runError.Store(&err)
	return err
}

func (t *TaskTracker) run(ctx context.Context, s *session) error {
	if err := t.validate(); err != nil {
		return err
	}
	if t.ResultsDir != "" {
		store, err := openResultStore(t.ResultsDir)
		if err != nil {
			return err
		}
		defer store.close()
		if s.store = store; t.Identity == "" {
			if t.Identity, err = store.identity(); err != nil {
				return err
			}
		}
	}
	if t.Identity == "" {
		t.Identity = generateIdentity()
		t.generatedIdentity = t.Identity
	}
	return s.run(ctx)
}

func (t *TaskTracker) validate() error {
	switch err := t.Client.check(); {
	case err != nil:
		return err
	case t.isConstructed && len(t.Handlers) == 0 && t.Fallback == nil:
		return invalid("handlers", "the TaskTracker has no job functions; register one with AddWorker")
	case t.PruneAfter != 0 && t.ScheduleSet == "":
		return invalid("prune_after", "PruneAfter has no effect without ScheduleSet; set that to the application's name")
	case t.PruneAfter != 0 && (t.PruneAfter < time.Second || t.PruneAfter > 30*24*time.Hour):
		return invalid("prune_after", "PruneAfter is %v; use between one second and 30 days", t.PruneAfter)
	}
	return validateSchedules(t.Schedules)
}

func (t *TaskTracker) handlerFor(kind string) Handler {
	if handler := t.Handlers[kind]; handler != nil {
		return handler
	}
	return t.Fallback
}

func (t *TaskTracker) logger() *slog.Logger {
	if t.Client == nil {
		return cmp.Or(t.Logger, slog.Default())
	}
	return cmp.Or(t.Logger, t.Client.logger, slog.Default())
}
