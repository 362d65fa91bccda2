package raftsman

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyResultsThatStayUnacknowledgedAreSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := openResultStore(filepath.Join(t.TempDir(), "results"))
		if err != nil {
			t.Fatal(err)
		}
		defer store.close()
		var synced []string
		store.syncFile = func(file *os.File) error {
			synced = append(synced, filepath.Base(file.Name()))
			return file.Sync()
		}
		expect := func(err error, names ...string) {
			t.Helper()
			time.Sleep(syncDelay) // The clock is fake.
			synctest.Wait()
			if err != nil || !slices.Equal(synced, names) {
				t.Fatalf("synced %v instead of %v: %v", synced, names, err)
			}
			synced = nil
		}
		save := func(execution string) error {
			return store.save(storedResult{Result: executionResult{Execution: execution}}, slog.Default())
		}
		_, err = store.identity()
		expect(err, "identity", "results")
		expect(save("1"), "1.json", "results")
		_ = save("2")
		expect(store.remove("2"))
		expect(save("3"), "3.json", "results")
	})
}
