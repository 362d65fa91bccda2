package raftsman

import (
	"fmt"
	"io"
)

const redacted = "[redacted]"

// Secret is a string that fmt, log/slog and encoding/json never reveal.
type Secret string

// Format prints a placeholder.
func (Secret) Format(state fmt.State, _ rune) { _, _ = io.WriteString(state, redacted) }

// MarshalText returns a placeholder.
func (Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// Secrets are parameters that fmt, log/slog and encoding/json never reveal.
type Secrets map[string]string

// Format prints a placeholder.
func (Secrets) Format(state fmt.State, _ rune) { _, _ = io.WriteString(state, redacted) }

// MarshalJSON returns a placeholder that cannot be decoded as Secrets, so that a round trip fails instead of losing the values.
func (s Secrets) MarshalJSON() ([]byte, error) {
	if len(s) == 0 {
		return []byte("null"), nil
	}
	return []byte(`"` + redacted + `"`), nil
}
