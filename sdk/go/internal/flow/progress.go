package flow

import (
	"io"
	"time"
)

const (
	// The assumed rate of an upload whose progress is hidden. It halves after each timeout of a call.
	uploadBytesPerSecond = 64 << 10
	uploadHalvingsMax    = 5
	// This limits the time that a first attempt loses on a dead connection.
	uploadSecondsMax = 5
)

// UploadAllowance returns the extra time for a response to start, because socket buffers and proxies hide the progress of an upload.
// A small request gets none, so that a long outage does not slow the polls.
func UploadAllowance(bytes, timeouts int) time.Duration {
	return time.Duration(min(bytes/uploadBytesPerSecond, uploadSecondsMax)) * time.Second << min(timeouts, uploadHalvingsMax)
}

// ProgressReader restarts a timer at every read.
type ProgressReader struct {
	Source  io.Reader
	Timer   *time.Timer
	Timeout time.Duration
}

// Read implements [io.Reader].
func (r ProgressReader) Read(buffer []byte) (int, error) {
	r.Timer.Reset(r.Timeout)
	// A chunked body would fill a large buffer before it returns, however long that takes.
	const readBytesMax = 32 << 10
	return r.Source.Read(buffer[:min(len(buffer), readBytesMax)])
}
