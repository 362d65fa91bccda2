// Package child starts the servers of tests. On Linux, they end with the test process even if it panics or is killed.
package child

import (
	"os/exec"
	"runtime"
)

// Start starts command. The returned function waits for its end, and must be called exactly once.
func Start(command *exec.Cmd) (wait func(), err error) {
	stopWithParent(command)
	started, ended := make(chan error), make(chan struct{})
	go func() {
		// Linux sends the signal when the starting thread ends, so that thread must outlive the child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := command.Start()
		if started <- err; err == nil {
			<-ended
		}
	}()
	return func() {
		_ = command.Wait() // The caller has signalled the process, so its status is an error.
		close(ended)
	}, <-started
}
