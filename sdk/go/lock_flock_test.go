//go:build linux

package raftsman

import (
	"syscall"
	"testing"
)

func TestClosedResultStoreIsFreeWhileAForkHoldsItsLockFile(t *testing.T) {
	directory := t.TempDir()
	for i := 0; i < 2; i++ {
		store, err := openResultStore(directory)
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := syscall.Dup(int(store.lock.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(inherited)
		store.close()
	}
}
