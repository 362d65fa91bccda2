package raftsman

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

var tokenText = regexp.MustCompile(`rft_[a-z0-9]+_[0-9a-f]{64}`)

const (
	// One call of a JobTracker may take so long; then another one is asked.
	answerWithin = 5 * time.Second
	// The JobTracker holds a call for the result no longer than that.
	waitSlice = 3 * time.Second
	pauseMin  = 20 * time.Millisecond
	pauseMax  = time.Second
)

// Client asks the JobTrackers. Any of them will do.
type Client struct {
	addresses []string
	token     string
	http      http.Client
	asked     uint32
	problem   error
}

// Error is a call that was refused, or that nobody answered in time.
type Error struct {
	Reason    string // as in docs/reference/errors.md
	Message   string
	Fields    []string // those that are wrong
	Retryable bool
	MaybeDone bool // it may have been done all the same
	status    int
	after     time.Duration
}

func (e *Error) Error() string { return e.Reason + ": " + e.Message }

// New is a client of the JobTrackers at these addresses, with commas between; "" means those of RAFTSMAN_ADDR. RAFTSMAN_CA_FILE,
// RAFTSMAN_TOKEN_FILE and RAFTSMAN_TOKEN count as for all clients. What is wrong with them is the error of each call.
func New(addresses string) *Client {
	c := &Client{token: os.Getenv("RAFTSMAN_TOKEN")}
	c.problem = c.configure(firstOf(addresses, os.Getenv("RAFTSMAN_ADDR"), "127.0.0.1:5870"))
	return c
}

func firstOf(texts ...string) string {
	for _, text := range texts {
		if text != "" {
			return text
		}
	}
	return ""
}

func (c *Client) configure(addresses string) error {
	scheme, trusted := "http://", &tls.Config{MinVersion: tls.VersionTLS12}
	if file := os.Getenv("RAFTSMAN_CA_FILE"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		scheme, trusted.RootCAs = "https://", x509.NewCertPool()
		trusted.RootCAs.AppendCertsFromPEM(pem)
	}
	if file := os.Getenv("RAFTSMAN_TOKEN_FILE"); file != "" {
		text, err := os.ReadFile(file)
		if err != nil && tokenText.MatchString(file) {
			// The error quotes the file name, which would put the token into a log.
			return errors.New("RAFTSMAN_TOKEN_FILE holds a token, not a file name; give it in RAFTSMAN_TOKEN")
		}
		if err != nil {
			return err
		}
		c.token = strings.TrimSpace(string(text))
	}
	c.http.Transport = &http.Transport{TLSClientConfig: trusted, MaxIdleConnsPerHost: 16}
	for _, address := range strings.Split(addresses, ",") {
		if !strings.Contains(address, "://") {
			address = scheme + strings.TrimSpace(address)
		}
		at, err := url.Parse(address)
		if err != nil {
			return err
		}
		if c.token != "" && at.Scheme == "http" && !isLoopback(at.Hostname()) {
			return fmt.Errorf("the token would go to %s in plain text: use https:// or RAFTSMAN_CA_FILE", at.Host)
		}
		c.addresses = append(c.addresses, address)
	}
	return nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// call asks one JobTracker after the other until one answers, always with the same key and body. It tells when the answered call was sent.
func (c *Client) call(ctx context.Context, method, path string, ask, answer interface{}) (time.Time, error) {
	if c.problem != nil {
		return time.Time{}, c.problem
	}
	var body []byte
	if ask != nil {
		text, err := json.Marshal(ask)
		if err != nil {
			return time.Time{}, err
		}
		body = text
	}
	key := make([]byte, 16)
	if _, err := rand.Read(key); err != nil {
		return time.Time{}, err
	}
	maybeDone := false
	for pause := pauseMin; ; pause *= 2 {
		sent := time.Now()
		failed := c.try(ctx, method, path, hex.EncodeToString(key), body, answer)
		if failed == nil {
			return sent, nil
		}
		if !failed.Retryable {
			return sent, failed
		}
		maybeDone = maybeDone || failed.MaybeDone
		failed.MaybeDone = maybeDone
		atomic.AddUint32(&c.asked, 1)
		if pause > pauseMax {
			pause = pauseMax
		}
		if failed.after < pause {
			failed.after = pause
		}
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < failed.after {
			return sent, failed
		}
		select {
		case <-time.After(failed.after):
		case <-ctx.Done():
			return sent, failed
		}
	}
}

func (c *Client) try(ctx context.Context, method, path, key string, body []byte, answer interface{}) *Error {
	ctx, done := context.WithTimeout(ctx, answerWithin)
	defer done()
	address := c.addresses[int(atomic.LoadUint32(&c.asked))%len(c.addresses)]
	request, err := http.NewRequestWithContext(ctx, method, address+path, bytes.NewReader(body))
	if err != nil {
		return &Error{Reason: "INVALID_ARGUMENT", Message: err.Error()}
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", key)
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.http.Do(request)
	if errors.Is(err, context.DeadlineExceeded) {
		return &Error{Reason: "DEADLINE_EXCEEDED", Message: "no answer in time", Retryable: true, MaybeDone: true}
	}
	if err != nil {
		var dialling *net.OpError
		neverSent := errors.As(err, &dialling) && dialling.Op == "dial"
		return &Error{Reason: "NO_JOBTRACKER", Message: err.Error(), Retryable: true, MaybeDone: !neverSent}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return &Error{Reason: "NO_JOBTRACKER", Message: err.Error(), Retryable: true, MaybeDone: true}
	}
	if response.StatusCode != http.StatusOK {
		return refusal(response, text)
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return &Error{Reason: "INTERNAL", Message: err.Error(), MaybeDone: true}
	}
	return nil
}

func refusal(response *http.Response, text []byte) *Error {
	var told struct {
		Error struct {
			Message string
			Details []struct {
				Reason          string
				FieldViolations []struct{ Field string } `json:"field_violations"`
			}
		}
	}
	failed := &Error{Reason: "INTERNAL", Message: response.Status, status: response.StatusCode}
	if json.Unmarshal(text, &told) == nil {
		failed.Message = told.Error.Message
	}
	for _, detail := range told.Error.Details {
		failed.Reason = firstOf(detail.Reason, failed.Reason)
		for _, wrong := range detail.FieldViolations {
			failed.Fields = append(failed.Fields, wrong.Field)
		}
	}
	switch response.StatusCode {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		failed.Retryable = true
	}
	failed.MaybeDone = response.Header.Get("x-raftsman-outcome") != "not-applied"
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	failed.after = time.Duration(seconds) * time.Second
	return failed
}

// unshown undoes how the API shows bytes: as a text or as their JSON, with base64 beside it where that might not give the same.
func unshown(value json.RawMessage, exact []byte) []byte {
	if exact != nil {
		return exact
	}
	var text string
	if len(value) > 0 && value[0] == '"' && json.Unmarshal(value, &text) == nil {
		return []byte(text)
	}
	return value
}
