// The messages of a poll, and the other response that carries jobs.

package raftsman

import (
	"bytes"
	"encoding/json"
	"strconv"
)

type pollRequest struct {
	Who
	Number   int               `json:"poll_number"`
	Capacity int               `json:"capacity"`
	Kinds    []string          `json:"kinds"`
	Labels   map[string]string `json:"labels,omitempty"`
	Running  []string          `json:"running"`
	Owed     []string          `json:"owed"`
	Draining bool              `json:"draining"`
	Leave    bool              `json:"leave"`

	ContinuesAtMostOnce bool `json:"continues_at_most_once"`
	ExcludesCommands    bool `json:"excludes_commands,omitempty"`
	FixedIdentity       bool `json:"fixed_identity,omitempty"`

	SecretKinds         []string `json:"secret_kinds,omitempty"`
	FailureHandlerKinds []string `json:"failure_handler_kinds,omitempty"`

	Full          bool     `json:"full,omitempty"`
	HeartbeatOnly bool     `json:"heartbeat_only,omitempty"`
	NoWait        bool     `json:"no_wait,omitempty"`
	Samples       []sample `json:"samples,omitempty"`
}

type pollResponse struct {
	Lease  duration `json:"stop_working_after"`
	Limits limits
	Slots  int
	Jobs   []*push
	Stop   []struct{ Execution, Reason string }
	Drain  struct{ Draining, Leave bool }

	SamplesAcknowledged uint64 `json:"samples_acknowledged"`
}

type push struct {
	Execution
	RunTimeout      duration `json:"run_timeout"`
	HasCheckpoints  bool     `json:"has_checkpoints"`
	CheckpointScope string   `json:"checkpoint_scope"`
	IsAtMostOnce    bool     `json:"at_most_once"`
	IsSecret        bool     `json:"secret_payload"`
}

type completeResponse struct {
	Answers []resultAck
	Jobs    []*push
}

type jobsResponse interface{ decode(text []byte) error }

func (r *pollResponse) decode(text []byte) error { return decodeWithJobs(text, r, &r.Jobs) }

func (r *completeResponse) decode(text []byte) error { return decodeWithJobs(text, r, &r.Jobs) }

// decodeWithJobs is like json.Unmarshal, which would scan each JSON payload twice. Until the rest is decoded, a payload's place holds
// its index.
func decodeWithJobs(text []byte, response any, jobs *[]*push) error {
	const name = `"payload":`
	var rest []byte
	var payloads []json.RawMessage
	for at := bytes.Index(text, []byte(name)); at >= 0; at = bytes.Index(text, []byte(name)) {
		rest, text = append(rest, text[:at+len(name)]...), bytes.TrimSpace(text[at+len(name):])
		// A string may also be the value of a param.
		if !bytes.HasPrefix(text, []byte(`"`)) {
			end := endOfValue(text)
			rest, payloads = strconv.AppendInt(rest, int64(len(payloads)), 10), append(payloads, bytes.Clone(text[:end]))
			text = text[end:]
		}
	}
	if err := json.Unmarshal(append(rest, text...), response); err != nil {
		return err
	}
	for _, job := range *jobs {
		if index, err := strconv.Atoi(string(job.Shown)); err == nil && index < len(payloads) {
			job.Shown = payloads[index]
		}
	}
	return nil
}

// endOfValue returns the position of the comma or bracket that follows the JSON value at the start of text.
func endOfValue(text []byte) int {
	for at, depth := 0, 0; at < len(text); at++ {
		switch char := text[at]; {
		case char == '"':
			at = endOfString(text, at)
		case char == '{' || char == '[':
			depth++
		case depth == 0 && (char == ',' || char == '}' || char == ']'):
			return at
		case char == '}' || char == ']':
			depth--
		}
	}
	return len(text)
}

// endOfString returns the position of the closing quote.
func endOfString(text []byte, quote int) int {
	for {
		distance := bytes.IndexByte(text[quote+1:], '"')
		if distance < 0 {
			return len(text)
		}
		quote += 1 + distance
		if backslashes := quote - len(bytes.TrimRight(text[:quote], `\`)); backslashes%2 == 0 {
			return quote
		}
	}
}
