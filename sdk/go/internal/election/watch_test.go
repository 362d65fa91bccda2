package election

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// The stream of the first witness ends after its events, so they have been handled when the watch turns to the second one.
func TestEventsRedirectAttempts(t *testing.T) {
	event := func(leader string, term int) string {
		return fmt.Sprintf("data: {\"available\":{\"leader\":{\"client_address\":%q},\"term\":%d}}\n\n", leader, term)
	}
	for name, test := range map[string]struct {
		events      string
		isLeader    bool
		current     int32
		isAbandoned bool
	}{
		"the leader is only slow":      {events: event("n0", 1) + ": keepalive\n\n"},
		"no leader is known":           {events: event("n0", 1) + "data: {\"unavailable\":{\"term\":2}}\n\n"},
		"the event is outdated":        {events: event("n0", 2) + event("n2", 1)},
		"the first leader is unknown":  {events: event("internal", 1)},
		"the witness is the leader":    {events: event("internal", 1) + event("n2", 2), isLeader: true},
		"the election is already over": {events: event("n2", 2), current: 2, isAbandoned: true},
		"the new leader is unknown":    {events: event("n0", 1) + event("internal", 2), current: 1, isAbandoned: true},
		"the new leader had forwarded": {events: event("internal", 1) + event("n0", 2), isAbandoned: true},
	} {
		t.Run(name, func(t *testing.T) {
			watch := &Watch{Count: 3, Current: new(atomic.Int32), FindLeader: func(address string) (int, bool) {
				index := slices.Index([]string{"n0", "n1", "n2"}, address)
				return index, index >= 0
			}}
			replaced := make(chan struct{})
			watch.Subscribe = func(_ context.Context, index int) (*http.Response, error) {
				if index == 2 {
					close(replaced)
					return nil, errors.New("refused")
				}
				response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(test.events))}
				if !test.isLeader {
					response.Header.Set(LeaderHeader, "any")
				}
				return response, nil
			}
			var isAbandoned atomic.Bool
			_, end := watch.Begin(func() { isAbandoned.Store(true) })
			defer end()
			<-replaced
			if current := watch.Current.Load(); current != test.current || isAbandoned.Load() != test.isAbandoned {
				t.Fatalf("the current JobTracker is %d and abandoned is %t, but want %+v", current, isAbandoned.Load(), test)
			}
		})
	}
}
