// Package dns connects to hosts by name, and uses a host's last good addresses while its lookup fails or is slow.
//
// Every connection starts a lookup or joins the one in flight, so a new answer takes effect as soon as DNS gives it. The whole process
// shares the answers, which never expire.
package dns

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// glibc waits 5 s for each unresponsive name server and uses at most three.
	lookupTimeout = 15 * time.Second
	// A lookup that takes longer is slow, and its callers use the last answer.
	freshAnswerWait = 100 * time.Millisecond
	// LookUpAhead repeats a lookup after this time.
	refreshAfter = 30 * time.Second
	// The next address of a host is tried in parallel after this time (Happy Eyeballs).
	nextAddressDelay = 300 * time.Millisecond
)

type host struct {
	answer []string
	latest *lookup
}

type lookup struct {
	started time.Time
	ended   chan struct{}
	err     error // It may be read once ended is closed.
	// isInFlight is guarded by mu.
	isInFlight bool
}

var (
	mu    sync.Mutex
	hosts = map[string]*host{}
)

// Dial connects to host:port.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil || isIPAddress(name) {
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}
	ips, err := resolve(ctx, name)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return dialFirst(ctx, network, ips, port)
}

// LookUpAhead looks a host up in the background, so that a failover to it does not depend on DNS.
func LookUpAhead(name string) {
	mu.Lock()
	defer mu.Unlock()
	if known := hosts[name]; !isIPAddress(name) && (known == nil || time.Since(known.latest.started) > refreshAfter) {
		startOrJoin(name)
	}
}

func isIPAddress(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

func resolve(ctx context.Context, name string) ([]string, error) {
	mu.Lock()
	known := startOrJoin(name)
	pending := known.latest
	var isSlow <-chan time.Time
	if known.answer != nil {
		isSlow = time.After(time.Until(pending.started.Add(freshAnswerWait)))
	}
	mu.Unlock()
	select {
	case <-pending.ended:
	case <-isSlow:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	mu.Lock()
	defer mu.Unlock()
	if known.answer == nil {
		return nil, pending.err
	}
	return known.answer, nil
}

// startOrJoin returns the host with a lookup in flight. The caller holds mu.
func startOrJoin(name string) *host {
	known := hosts[name]
	if known == nil {
		known = &host{}
		hosts[name] = known
	} else if known.latest.isInFlight {
		return known
	}
	pending := &lookup{started: time.Now(), ended: make(chan struct{}), isInFlight: true}
	known.latest = pending
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		ips, err := net.DefaultResolver.LookupIPAddr(ctx, name)
		if err == nil && len(ips) == 0 {
			err = &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
		}
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			known.answer = make([]string, len(ips))
			for i := range ips {
				known.answer[i] = ips[i].String()
			}
		}
		pending.err, pending.isInFlight = err, false
		close(pending.ended)
	}()
	return known
}

// dialFirst returns the first connection that one of the addresses accepts, or the first error.
func dialFirst(ctx context.Context, network string, ips []string, port string) (net.Conn, error) {
	type outcome struct {
		connection net.Conn
		err        error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes, returned := make(chan outcome), make(chan struct{})
	defer close(returned)
	var firstErr error
	for started, failed := 0, 0; failed < len(ips); {
		var nextIsDue <-chan time.Time
		if started < len(ips) {
			go func(ip string) {
				connection, err := (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(ip, port))
				select {
				case outcomes <- outcome{connection, err}:
				case <-returned:
					if err == nil {
						_ = connection.Close()
					}
				}
			}(ips[started])
			started++
			nextIsDue = time.After(nextAddressDelay)
		}
		select {
		case <-nextIsDue:
		case ended := <-outcomes:
			if ended.err == nil {
				return ended.connection, nil
			}
			if failed++; firstErr == nil {
				firstErr = ended.err
			}
		}
	}
	return nil, firstErr
}
