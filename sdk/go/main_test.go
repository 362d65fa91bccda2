package raftsman_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/raftsmantest"
)

// testTimeout only ends a test that hangs.
const testTimeout = 2 * time.Minute

var (
	cluster *raftsmantest.Cluster
	groups  atomic.Int32
)

// TestMain starts the cluster that all tests and examples share.
func TestMain(m *testing.M) {
	var err error
	if cluster, err = raftsmantest.StartCluster(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer cluster.Close()
	for _, name := range []string{"TLS", "CA_FILE", "CERT_FILE", "KEY_FILE", "TOKEN", "TOKEN_FILE"} {
		os.Unsetenv("RAFTSMAN_" + name)
	}
	os.Setenv("RAFTSMAN_ADDR", cluster.Addresses)
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil)))
	m.Run()
}

// fixture has a client and a TaskTracker for a node group of its own.
type fixture struct {
	ctx     context.Context
	group   string
	client  *raftsman.Client
	tracker *raftsman.TaskTracker
	log     *logOutput
}

func setUp(t *testing.T, middleware ...raftsman.SubmitMiddleware) fixture {
	t.Parallel()
	f := fixture{ctx: testContext(t), group: fmt.Sprintf("group-%d", groups.Add(1)), log: &logOutput{}}
	f.client = must(raftsman.NewClient(raftsman.Config{
		NodeGroup: f.group, Middleware: middleware, Logger: slog.New(slog.NewTextHandler(f.log, nil)),
	}))
	t.Cleanup(f.client.Close)
	f.tracker = raftsman.NewTaskTracker(f.client, f.group)
	return f
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

type logOutput struct {
	mutex  sync.Mutex
	buffer bytes.Buffer
}

func (l *logOutput) Write(data []byte) (int, error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.buffer.Write(data)
}

func (l *logOutput) String() string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.buffer.String()
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func contains(t *testing.T, value any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if text := fmt.Sprint(value); !strings.Contains(text, part) {
			t.Fatalf("%q does not contain %q", text, part)
		}
	}
}

func eventually(t *testing.T, description string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", description)
		}
	}
}

func receive[T any](t *testing.T, channel <-chan T) T {
	t.Helper()
	select {
	case value := <-channel:
		return value
	case <-time.After(testTimeout):
		t.Fatal("timed out waiting for a channel")
		panic("unreachable")
	}
}

// getJSON reads a route of the HTTP API for which the SDK has no call.
func getJSON(path string, target any) {
	address, _, _ := strings.Cut(cluster.Addresses, ",")
	response := must(http.Get("http://" + address + path))
	defer response.Body.Close()
	check(json.NewDecoder(response.Body).Decode(target))
}

var echo = raftsman.Define[string, string]("echo")

func echoWork(_ context.Context, _ *raftsman.Execution, text string) (string, error) {
	return text, nil
}
