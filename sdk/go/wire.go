// The HTTP API's representation of paths, durations, times and bytes.

package raftsman

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"time"
)

// object is a JSON object in a request. It omits zero values, so that the cluster applies its defaults and an update leaves those fields unchanged.
type object map[string]any

func (o object) set(name string, value any) object {
	switch typed := value.(type) {
	case time.Time:
		if !typed.IsZero() {
			o[name] = formatTime(typed)
		}
	case time.Duration:
		if typed == NoDuration {
			o[name] = nil
		} else if typed != 0 {
			o[name] = formatDuration(typed)
		}
	default:
		reflected := reflect.ValueOf(value)
		isCollection := reflected.Kind() == reflect.Map || reflected.Kind() == reflect.Slice
		if !reflected.IsZero() && (!isCollection || reflected.Len() > 0) {
			o[name] = value
		}
	}
	return o
}

// at returns the value at a path such as "retry.fixed", or nil if it is not set.
func (o object) at(path string) any {
	name, rest, isNested := strings.Cut(path, ".")
	if !isNested {
		return o[name]
	}
	nested, _ := o[name].(object)
	return nested.at(rest)
}

// withoutNulls removes the fields that only an update can reset.
func (o object) withoutNulls() object {
	for name, value := range o {
		if value == nil {
			delete(o, name)
		}
	}
	return o
}

// withList completes the beginning of a JSON object with a list of encoded items. encoding/json would scan each of them again.
func withList(start []byte, name string, items [][]byte) json.RawMessage {
	return bytes.Join([][]byte{start, []byte(`"` + name + `":[`), bytes.Join(items, []byte(",")), []byte("]}")}, nil)
}

func apiPath(parts ...string) string {
	var path strings.Builder
	path.WriteString("/v1")
	for _, part := range parts {
		path.WriteString("/" + url.PathEscape(part))
	}
	return path.String()
}

func runPath(runID, resource string) string {
	jobID, number, _ := strings.Cut(runID, "/")
	return apiPath("jobs", jobID, "runs", number, resource)
}

func withQuery(path string, parameters object) string {
	query := url.Values{}
	for name, value := range parameters {
		if list, ok := value.([]string); ok {
			query[name] = list
		} else {
			query.Set(name, fmt.Sprint(value))
		}
	}
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

// formatDuration rounds up to the cluster's resolution of one millisecond.
func formatDuration(d time.Duration) string {
	if d%time.Second == 0 {
		return fmt.Sprintf("%ds", d/time.Second)
	}
	milliseconds := d.Milliseconds()
	if d%time.Millisecond > 0 {
		milliseconds++
	}
	return fmt.Sprintf("%dms", milliseconds)
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

type duration time.Duration

func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = duration(parsed)
	return err
}

// shownBytes restores bytes from a response, which has them as text or JSON, and also as base64 if that would be ambiguous.
func shownBytes(value json.RawMessage, exact []byte) []byte {
	if exact != nil {
		return exact
	}
	var text string
	if len(value) > 0 && value[0] == '"' && json.Unmarshal(value, &text) == nil {
		return []byte(text)
	}
	return value
}

// Bytes is a result as the job returned it. [Decode] converts it to a Go value.
type Bytes []byte

// UnmarshalJSON reads the HTTP API's representation: a string stands for its text, and any other value for its JSON.
func (b *Bytes) UnmarshalJSON(data []byte) error {
	*b = append(Bytes(nil), shownBytes(data, nil)...)
	return nil
}

// MarshalJSON writes the result as a string.
func (b Bytes) MarshalJSON() ([]byte, error) { return json.Marshal(string(b)) }

// unmarshalWithResult decodes a message into target, and prefers its `result_base64` for result.
func unmarshalWithResult(data []byte, target any, result *Bytes) error {
	var exact struct {
		Result []byte `json:"result_base64"`
	}
	if err := json.Unmarshal(data, target); err != nil {
		return err
	}
	err := json.Unmarshal(data, &exact)
	if exact.Result != nil {
		*result = exact.Result
	}
	return err
}
