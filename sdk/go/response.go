// Distinguishes the cluster's responses from foreign ones, such as a proxy's error page, by sdk/conformance/rules/responses.json.

package raftsman

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	retryAfterMax = 5 * time.Second
	// An error quotes this much of a foreign response.
	excerptBytesMax = 200
)

// readResponse decodes the cluster's success into result, and returns the error for any other response.
func readResponse(request call, response *http.Response, text []byte, result any) *Error {
	status := response.StatusCode
	excerpt := text
	if status == http.StatusOK && request.accepts(text) {
		var err error
		if withJobs, ok := result.(jobsResponse); ok {
			err = withJobs.decode(text)
		} else {
			err = json.Unmarshal(text, result)
		}
		if err == nil {
			return nil
		}
		excerpt = []byte(err.Error())
	}
	failure := clusterError(request.path, text)
	if failure == nil {
		failure = &Error{Reason: "INTERNAL", isForeign: true, Message: fmt.Sprintf(
			"unexpected response with status %d from %s, which is not from a JobTracker: %q; check the address and any proxy",
			status, response.Request.URL.Host, truncateMiddle(redact(strings.TrimSpace(string(excerpt))), excerptBytesMax))}
	}
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		failure.Retryable = true
	default:
		isCut := bytes.HasPrefix(text, []byte("{")) && !json.Valid(text)
		isUnusable := status < 300 && (isCut || !request.isFirstPoll)
		failure.Retryable = failure.Reason == "STREAM_REPLACED" || failure.isFromOldJobTracker || failure.isForeign && (status >= 500 || isUnusable)
	}
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	failure.status, failure.retryAfter = status, min(time.Duration(seconds)*time.Second, retryAfterMax)
	failure.MaybeDone = response.Header.Get("x-raftsman-outcome") != "not-applied"
	failure.isProxyRejection = failure.isForeign && !failure.Retryable && status >= 300
	return failure
}

// accepts reports whether text is an object with the call's required field. It reads only up to that field, which is usually the first.
func (c call) accepts(text []byte) bool {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if start, _ := decoder.Token(); start != json.Delim('{') {
		return false
	}
	for decoder.More() {
		name, err := decoder.Token()
		if name == c.field {
			var items []None
			return c.count == 0 || decoder.Decode(&items) == nil && len(items) == c.count
		}
		if err != nil || name == "error" || decoder.Decode(new(json.RawMessage)) != nil {
			return false
		}
	}
	return c.field == ""
}

// clusterError returns nil unless text is the API's error body. Other products use the same format, but with their own domain.
func clusterError(path string, text []byte) *Error {
	var body struct {
		Error struct {
			Message string
			Details []struct {
				Domain, Reason  string
				Metadata        map[string]any
				FieldViolations []violation `json:"field_violations"`
			}
		}
	}
	_ = json.Unmarshal(text, &body) // Any other body has no reason.
	failure := &Error{Message: redact(body.Error.Message)}
	for _, detail := range body.Error.Details {
		if detail.Domain == "raftsman" {
			failure.Reason = detail.Reason
		}
		failure.addViolations(detail.FieldViolations)
		failure.noteOldJobTracker(path, detail.FieldViolations)
	}
	if failure.Reason == "" {
		return nil
	}
	return failure
}

type violation struct{ Field, Description string }

func (e *Error) addViolations(violations []violation) {
	for _, each := range violations {
		e.Fields = append(e.Fields, each.Field)
	}
}

// failureOf returns the Error in err, or an empty one.
func failureOf(err error) Error {
	if failure, ok := errors.AsType[*Error](err); ok {
		return *failure
	}
	return Error{}
}

func hasReason(err error, reason string) bool { return failureOf(err).Reason == reason }

// isOutage reports whether an error is unrelated to the request, so that a connected worker sends the request again.
func isOutage(err error) bool {
	failure := failureOf(err)
	return failure.Retryable || failure.isForeign || failure.status >= 500
}

// exceedsProxyLimit reports whether a smaller request could pass.
func exceedsProxyLimit(err error) bool {
	failure := failureOf(err)
	return failure.isForeign && failure.status == http.StatusRequestEntityTooLarge
}

// rejectsContent reports whether the cluster itself will never accept the request.
func rejectsContent(err error) bool { return errors.Is(err, ErrInvalid) && !isOutage(err) }
