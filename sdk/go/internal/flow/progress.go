package flow

import (
	"io"
	"time"
)

// The extra time for a large request doubles after each timeout of its call.
const uploadTime, uploadDoublingsMax = 5 * time.Second, 5

// A request's size adds more time. The limit leaves time for a failover within the default deadline.
const uploadBytesPerSecond, transferSecondsMax = 128 << 10, 10

// UploadAllowance returns the extra time for a response to start. Socket buffers and proxies hide the progress of a large request, and
// it may share the link with a full window.
func UploadAllowance(bytes, timeouts int) time.Duration {
	if !IsLarge(bytes) {
		return 0
	}
	return uploadTime<<min(timeouts, uploadDoublingsMax) + time.Duration(min(bytes/uploadBytesPerSecond, transferSecondsMax))*time.Second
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

// slowDownloadInterval is short because the leader may close a worker's session after three silent seconds.
const slowDownloadInterval = 500 * time.Millisecond

// WatchDownload returns a reader that calls onSlow at intervals while a slow source makes progress. onSlow may be nil.
func WatchDownload(source io.Reader, onSlow func()) io.Reader {
	if onSlow == nil {
		return source
	}
	return &download{source, onSlow, time.Now()}
}

type download struct {
	source     io.Reader
	onSlow     func()
	reportedAt time.Time
}

func (d *download) Read(buffer []byte) (int, error) {
	count, err := d.source.Read(buffer)
	if err == nil && time.Since(d.reportedAt) >= slowDownloadInterval {
		d.reportedAt = time.Now()
		d.onSlow()
	}
	return count, err
}
