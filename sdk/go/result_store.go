// Stores each result in a file until the cluster acknowledges it, so that it survives a crash of the process or a power failure.

package raftsman

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Results and log lines may hold secrets, so only their owner can read them.
const privateFile, privateDirectory = 0o600, 0o700

// syncDelay is how long a result stays unsynced. Most are acknowledged sooner, and every sync slows down other users of the disk.
const syncDelay = 100 * time.Millisecond

type resultStore struct {
	directory string
	lock      *os.File
	syncFile  func(*os.File) error

	mutex    sync.Mutex
	unsynced map[string]bool // The names of the files that the next sync covers. It is nil if no sync is scheduled.
}

type storedResult struct {
	Result executionResult `json:"result"`
	Lines  []logLine       `json:"lines"`
}

func openResultStore(directory string) (*resultStore, error) {
	if err := os.MkdirAll(directory, privateDirectory); err != nil {
		return nil, invalidFile("results_dir", err)
	}
	lock, err := os.OpenFile(filepath.Join(directory, "lock"), os.O_CREATE|os.O_RDWR, privateFile)
	if err != nil {
		return nil, invalidFile("results_dir", err)
	}
	if err := lockFile(lock); err != nil {
		lock.Close()
		return nil, invalid("results_dir", "cannot lock %s (%v); give each TaskTracker its own ResultsDir", directory, err)
	}
	return &resultStore{directory: directory, lock: lock, syncFile: (*os.File).Sync}, nil
}

func (r *resultStore) close() {
	unlockFile(r.lock)
	r.lock.Close()
}

// identity returns the stored identity, and generates one at the first start. Only the same identity can report the stored results.
func (r *resultStore) identity() (string, error) {
	text, err := os.ReadFile(filepath.Join(r.directory, "identity"))
	if identity := strings.TrimSpace(string(text)); identity != "" || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return identity, err
	}
	identity := generateIdentity()
	if err := r.write("identity", []byte(identity)); err != nil {
		return "", err
	}
	_ = r.sync("identity") // Some file systems cannot sync. The sync of a result reports that.
	return identity, nil
}

func (r *resultStore) load(logger *slog.Logger) ([]storedResult, error) {
	entries, err := os.ReadDir(r.directory)
	if err != nil {
		return nil, err
	}
	var results []storedResult
	for _, entry := range entries {
		execution, isJSON := strings.CutSuffix(entry.Name(), ".json")
		if _, err := strconv.ParseUint(execution, 10, 64); err != nil || !isJSON {
			continue
		}
		data, err := os.ReadFile(filepath.Join(r.directory, entry.Name()))
		if err != nil {
			return nil, err
		}
		var stored storedResult
		if json.Unmarshal(data, &stored) == nil && stored.Result.Execution == execution {
			results = append(results, stored)
			continue
		}
		logger.Warn("discarding an incomplete result file; its job will run again", "file", entry.Name())
		if err := r.remove(execution); err != nil {
			return nil, err
		}
	}
	return results, nil
}

func (r *resultStore) save(stored storedResult, logger *slog.Logger) error {
	data, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	name := stored.Result.Execution + ".json"
	if err := r.write(name, data); err != nil {
		return err
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.unsynced == nil {
		r.unsynced = map[string]bool{}
		time.AfterFunc(syncDelay, func() {
			if err := r.sync(r.takeUnsynced()...); err != nil {
				logger.Error("cannot sync the stored results, so a power failure may lose them", "error", err)
			}
		})
	}
	r.unsynced[name] = true
	return nil
}

func (r *resultStore) takeUnsynced() []string {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	names := slices.Collect(maps.Keys(r.unsynced))
	r.unsynced = nil
	return names
}

// sync flushes the files that still exist, and then their directory entries.
func (r *resultStore) sync(names ...string) (err error) {
	flush := func(name string, flag int) {
		file, failure := os.OpenFile(filepath.Join(r.directory, name), flag, 0)
		if failure == nil {
			failure = errors.Join(r.syncFile(file), file.Close())
		}
		if !errors.Is(failure, fs.ErrNotExist) {
			err = errors.Join(err, failure)
		}
	}
	for _, name := range names {
		flush(name, os.O_WRONLY)
	}
	if len(names) > 0 && runtime.GOOS != "windows" { // Windows cannot sync a directory.
		flush(".", os.O_RDONLY)
	}
	return err
}

func (r *resultStore) remove(execution string) error {
	r.mutex.Lock()
	delete(r.unsynced, execution+".json")
	r.mutex.Unlock()
	if err := os.Remove(filepath.Join(r.directory, execution+".json")); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// size returns the size of the stored results in bytes. Files that cannot be read count as empty.
func (r *resultStore) size() (bytes int64) {
	entries, _ := os.ReadDir(r.directory)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && strings.HasSuffix(entry.Name(), ".json") {
			bytes += info.Size()
		}
	}
	return bytes
}

// write replaces a file atomically.
func (r *resultStore) write(name string, data []byte) error {
	path := filepath.Join(r.directory, name)
	if err := os.WriteFile(path+".new", data, privateFile); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
