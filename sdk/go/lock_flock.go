//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package raftsman

import (
	"os"
	"syscall"
)

// lockFile takes a lock that ends with unlockFile or when the process dies.
func lockFile(file *os.File) error {
	return syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}

// unlockFile ends the lock at once. Closing the file does not, while a child process between fork and exec has a copy of it.
func unlockFile(file *os.File) { _ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) }
