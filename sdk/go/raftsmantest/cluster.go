package raftsmantest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/internal/child"
)

const (
	// These limits are generous, because they apply on busy CI machines.
	startTimeout = time.Minute
	stopTimeout  = 10 * time.Second
)

var addressText = regexp.MustCompile(`[^\s,]+:\d+`)

// Cluster is a `raftsman dev` process with temporary data on free ports.
type Cluster struct {
	// Addresses lists the JobTrackers, for [raftsman.Config] or RAFTSMAN_ADDR.
	Addresses string

	wait func()
	stop context.CancelFunc
	once sync.Once
}

// NewCluster starts a cluster that ends with the test.
func NewCluster(t testing.TB) *Cluster {
	t.Helper()
	cluster, err := StartCluster(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	return cluster
}

// StartCluster starts a cluster that several tests can share, typically in TestMain. The executable is RAFTSMAN_BINARY, or otherwise
// raftsman in the PATH. The context limits only the start. The caller must call [Cluster.Close].
func StartCluster(ctx context.Context) (*Cluster, error) {
	name := os.Getenv("RAFTSMAN_BINARY")
	if name == "" {
		name = "raftsman"
	}
	program, err := exec.LookPath(name)
	if err != nil {
		return nil, fmt.Errorf("cannot start a cluster: %w; name the executable in RAFTSMAN_BINARY or add it to the PATH", err)
	}
	lifetime, stop := context.WithCancel(context.Background())
	command := exec.CommandContext(lifetime, program, "dev", "--port", "0")
	command.Cancel = func() error {
		// An interrupt lets the cluster delete its data, but Windows cannot send one.
		if command.Process.Signal(os.Interrupt) != nil {
			return command.Process.Kill()
		}
		return nil
	}
	command.WaitDelay, command.Stderr, command.Env = stopTimeout, os.Stderr, []string{}
	for _, variable := range os.Environ() {
		// Settings for another cluster, such as its token, must not apply to this one.
		if !strings.HasPrefix(variable, "RAFTSMAN_") {
			command.Env = append(command.Env, variable)
		}
	}
	cluster := &Cluster{stop: stop}
	output, err := command.StdoutPipe()
	if err == nil {
		cluster.wait, err = child.Start(command)
	}
	if err != nil {
		stop()
		return nil, fmt.Errorf("cannot start %s: %w", program, err)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, cluster.Close)()
	if cluster.Addresses, err = readAddresses(output); err != nil {
		cluster.Close()
		return nil, errors.Join(err, ctx.Err())
	}
	go func() { _, _ = io.Copy(io.Discard, output) }()
	return cluster, nil
}

// Close stops the cluster and deletes its data.
func (c *Cluster) Close() {
	c.once.Do(func() {
		c.stop()
		c.wait()
	})
}

// Client returns a client for the cluster, which is closed with the test.
func (c *Cluster) Client(t testing.TB, middleware ...raftsman.SubmitMiddleware) *raftsman.Client {
	t.Helper()
	client, err := raftsman.NewClient(raftsman.Config{Addresses: c.Addresses, TLS: raftsman.TLSOff, Middleware: middleware})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// Start runs a TaskTracker or Listener in the background until the test ends or the returned function is called. An error of its Run
// method fails the test.
func Start(t testing.TB, runner interface{ Run(context.Context) error }) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := runner.Run(ctx); err != nil {
			t.Errorf("%T stopped: %v", runner, err)
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return stop
}

// readAddresses reads the startup banner.
func readAddresses(output io.Reader) (string, error) {
	var banner, addresses []string
	for lines := bufio.NewScanner(output); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		banner = append(banner, line)
		if strings.HasPrefix(line, "JobTrackers") {
			addresses = addressText.FindAllString(line, -1)
		}
		if strings.HasPrefix(line, "Data") && len(addresses) > 0 {
			return strings.Join(addresses, ","), nil
		}
	}
	return "", fmt.Errorf("the cluster did not start; its output was %q", strings.Join(banner, "\n"))
}
