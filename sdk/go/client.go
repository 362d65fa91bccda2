package raftsman

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"time"
)

const defaultRequestTimeout = 30 * time.Second

// TLSMode determines whether a client uses TLS.
type TLSMode string

// The TLS modes.
const (
	TLSOff     TLSMode = "off"     // Plain text.
	TLSPrefer  TLSMode = "prefer"  // TLS, or plain text if a JobTracker has no TLS. An invalid certificate is still an error.
	TLSRequire TLSMode = "require" // TLS only.
)

// Config configures a [Client]. Every field is optional, and an empty field is read from the environment variable that it names.
type Config struct {
	// Addresses lists JobTrackers as host:port, separated by commas (RAFTSMAN_ADDR). Default: 127.0.0.1:5870.
	Addresses string
	// NodeGroup is the node group of jobs that specify none. Default: "default".
	NodeGroup string
	// TLS is the TLS mode (RAFTSMAN_TLS). By default, TLS is required if an address starts with https:// or a TLS setting is given.
	TLS TLSMode
	// CAFile is a PEM file of trusted CAs (RAFTSMAN_CA_FILE). Default: the system's CAs. Each new connection reads it again.
	CAFile string
	// CertFile and KeyFile hold a client certificate (RAFTSMAN_CERT_FILE, RAFTSMAN_KEY_FILE). Each new connection reads them again.
	CertFile, KeyFile string
	// TLSConfig is the base configuration, to which the files above are applied.
	TLSConfig *tls.Config
	// Token is the API token (RAFTSMAN_TOKEN).
	Token Secret
	// TokenFile holds the API token (RAFTSMAN_TOKEN_FILE) and takes precedence over Token. Each request reads it again.
	TokenFile string
	// RequestTimeout limits a request and its retries if the context has no deadline. Default: 30 seconds. [NoDuration] removes the limit.
	RequestTimeout time.Duration
	// Middleware wraps every submit. The first one is outermost.
	Middleware []SubmitMiddleware
	// Outbox inserts the row of each job that is submitted with [InTransaction]. Other submits go to the cluster directly.
	Outbox OutboxFunc
	// Logger receives warnings, and is the default logger of TaskTrackers and Listeners. Default: [slog.Default].
	Logger *slog.Logger
	// Recorder is for tests. The client then checks submits and adds them to it, connects to nothing, and fails every other call.
	// It accepts a transaction without Outbox. If Outbox is set, a job with a transaction is recorded after that has succeeded.
	Recorder *Recorder
}

// Client submits and manages jobs. It connects on first use and is safe for concurrent use. A request is retried on the next JobTracker
// until one responds, and takes effect at most once.
type Client struct {
	transport      *transport
	problem        error
	nodeGroup      string
	requestTimeout time.Duration
	middleware     []SubmitMiddleware
	outbox         OutboxFunc
	logger         *slog.Logger
	submits        *submitQueues
	waits          *sharedWaits
}

// NewClient returns a client, or an error if a setting is invalid or a file cannot be read. It does not contact the cluster.
func NewClient(config Config) (*Client, error) {
	access := &access{}
	if config.Recorder == nil {
		var err error
		if access, err = newAccess(config); err != nil {
			return nil, err
		}
	}
	client := &Client{
		transport:      newTransport(access, config.Logger),
		nodeGroup:      cmp.Or(config.NodeGroup, "default"),
		requestTimeout: cmp.Or(config.RequestTimeout, defaultRequestTimeout),
		middleware:     slices.Clone(config.Middleware),
		outbox:         config.Outbox,
		logger:         config.Logger,
		waits:          &sharedWaits{},
	}
	client.submits = newSubmitQueues(client)
	client.transport.recorder = config.Recorder
	return client, nil
}

// New returns a client for a comma-separated list of JobTrackers, or for RAFTSMAN_ADDR if the list is empty. The other settings of
// [Config] come from the environment, and an invalid one is the error of every call. Only the context limits a call's retries, even
// after a TLS problem such as an untrusted certificate.
func New(addresses string) *Client {
	client, err := NewClient(Config{Addresses: addresses, RequestTimeout: NoDuration})
	if err != nil {
		return &Client{problem: err}
	}
	client.transport.retriesSetupErrors = true
	return client
}

// Close closes idle connections. Calls in flight continue, and the client reconnects if it is used again.
func (c *Client) Close() {
	if c.transport != nil {
		c.transport.elections.Stop()
		c.transport.closeIdleConnections()
	}
}

func (c *Client) check() error {
	if c == nil || c.transport == nil && c.problem == nil {
		return invalid("client", "the client is not initialized; create it with NewClient or New")
	}
	return c.problem
}

// request sends a call within the client's request timeout.
func (c *Client) request(ctx context.Context, request call, response any) error {
	if err := c.check(); err != nil {
		return err
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	_, err := c.transport.send(ctx, request, response)
	return err
}

func (c *Client) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, hasDeadline := ctx.Deadline(); hasDeadline || c.requestTimeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.requestTimeout)
}

// persist sends a call until it has a final response or ctx ends. It also repeats the call after the errors that shouldRetry accepts.
func (c *Client) persist(ctx context.Context, request call, response any, shouldRetry func(error) bool) (time.Time, error) {
	var sent time.Time
	err := retry(ctx, shouldRetry, func() (err error) {
		sent, err = c.transport.send(ctx, request, response)
		return err
	})
	return sent, err
}

// retry repeats attempt with exponential backoff while shouldRetry accepts its error and ctx has not ended.
func retry(ctx context.Context, shouldRetry func(error) bool, attempt func() error) error {
	for backoff := backoffMin; ; backoff = min(2*backoff, backoffMax) {
		if err := attempt(); err == nil || ctx.Err() != nil || !shouldRetry(err) || !sleep(ctx, jittered(backoff)) {
			return err
		}
	}
}

// mayBeRotation reports whether a new token file or certificate could solve the problem without a restart.
func (c *Client) mayBeRotation(err error) bool {
	return c.transport.access.tokenFile != "" && errors.Is(err, ErrNotAllowed) || errors.As(err, new(setupError))
}
