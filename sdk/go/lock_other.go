//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package raftsman

import "os"

// lockFile does nothing, because the standard library has no file lock on this system.
func lockFile(*os.File) error { return nil }

func unlockFile(*os.File) {}
