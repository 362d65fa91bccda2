//go:build !unix

package raftsman

import "time"

// processCPUTime returns 0, because this system has no getrusage.
func processCPUTime() time.Duration { return 0 }
