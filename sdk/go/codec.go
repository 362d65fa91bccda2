// The encoding of payloads and results, which matches that of the other SDKs.

package raftsman

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

const (
	jsonType  = "application/json"
	textType  = "text/plain"
	bytesType = "application/octet-stream"
)

// None is the payload or result type of a job that has none.
type None = struct{}

// Decode converts a result to T. A []byte receives it unchanged, a string receives a JSON string or plain text, and any other type is
// decoded from JSON. An empty result is valid for [None] and for types that can be nil.
func Decode[T any](data []byte) (T, error) { return decode[T](data, "") }

func decode[T any](data []byte, contentType string) (T, error) {
	var value T
	switch target := any(&value).(type) {
	case *None:
		return value, nil
	case *[]byte:
		*target = data
		return value, nil
	case *string:
		if strings.HasPrefix(contentType, textType) || !bytes.HasPrefix(data, []byte(`"`)) || json.Unmarshal(data, target) != nil {
			*target = string(data)
		}
		return value, nil
	case *any:
		if len(data) > 0 && (strings.HasPrefix(contentType, textType) || json.Unmarshal(data, target) != nil) {
			*target = string(data)
		}
		return value, nil
	}
	target := reflect.TypeOf(&value).Elem()
	if kind := target.Kind(); len(data) == 0 && (kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice) {
		return value, nil
	}
	if err := json.Unmarshal(data, &value); err != nil {
		return value, fmt.Errorf("invalid JSON for %v: %w", target, err)
	}
	return value, nil
}

// encodePayload returns the payload and its media type.
func encodePayload(value any) ([]byte, string, error) {
	switch typed := value.(type) {
	case nil, None:
		return nil, "", nil
	case string:
		return []byte(typed), textType, nil
	case []byte:
		return typed, bytesType, nil
	}
	data, err := encodeResult(value)
	if err != nil {
		failure := invalid("payload", "cannot encode the payload: %v", err)
		failure.cause = err
		return nil, "", failure
	}
	return data, jsonType, nil
}

// encodeResult encodes strings as JSON too, because a result has no media type.
func encodeResult(value any) ([]byte, error) {
	switch typed := value.(type) {
	case nil, None:
		return nil, nil
	case []byte:
		return typed, nil
	}
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n")), err
}
