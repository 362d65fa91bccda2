package flow

import (
	"io"
	"time"
)

// The extra time for a large request doubles after each timeout of its call.
const uploadTime, uploadDoublingsMax = 5 * time.Second, 5

// UploadAllowance returns the extra time for a response to start. Socket buffers and proxies hide the progress of a large request, and
// it may share the link with a full window.
func UploadAllowance(bytes, timeouts int) time.Duration {
	if !IsLarge(bytes) {
		return 0
	}
	return uploadTime << min(timeouts, uploadDoublingsMax)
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
