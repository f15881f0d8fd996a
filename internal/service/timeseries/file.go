package timeseries

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"trine/internal/util/atomicfile"
)

const (
	saveInterval = time.Minute
	stopWait     = time.Second // for the last save
	appendSlack  = 1 << 20     // the file is rewritten when it has doubled in size and grown by this much
	fileSizeMax  = 128 << 20   // more is not loaded
	diskFreeMin  = 256 << 20   // nothing is saved below this, so that charts never take space from messages
)

// File describes where a Store is saved.
type File struct {
	Path     string
	DiskFree func() int64 // bytes; negative if unknown
	Log      *slog.Logger
}

// saver owns a Store's file. Only one goroutine uses it, and it holds no lock during I/O.
type saver struct {
	File
	store     *Store
	size      int // of the file; 0 if it must be rewritten
	rewriteAt int
	failing   bool
}

// Persist loads the file, and then appends the changes to it once a minute and when stop is called. All I/O happens
// in the background, and stop waits at most a second for it, so a stalled disk blocks no caller.
func (s *Store) Persist(f File) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { // ends after stop, when the disk responds
		defer close(done)
		w := &saver{File: f, store: s}
		w.load()
		tick := time.NewTicker(saveInterval)
		defer tick.Stop()
		for stopping := false; !stopping; w.save() {
			select {
			case <-tick.C:
			case <-ctx.Done():
				stopping = true
			}
		}
	}()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(stopWait):
		}
	}
}

// load replaces the store's contents with the intact part of the file, if there is any.
func (w *saver) load() {
	file, err := readFile(w.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var loaded map[Key]*series
	if err == nil {
		loaded, err = decodeFile(file)
	}
	if err != nil {
		w.Log.Warn("chart history is unreadable; discarding the affected samples", "file", w.Path, "err", err)
	} else {
		// The size of the first block is not kept, so a large file is rewritten early rather than growing with each run.
		w.size, w.rewriteAt = len(file), appendSlack
	}
	if len(loaded) > 0 {
		w.store.mu.Lock()
		defer w.store.mu.Unlock()
		w.store.series = loaded
	}
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, fileSizeMax))
}

// save writes the changes. It logs only the first of consecutive failures.
func (w *saver) save() {
	err := w.write()
	if err != nil && !w.failing {
		w.Log.Warn("failed to save chart history; it is kept in memory", "file", w.Path, "err", err)
	}
	if w.failing = err != nil; w.failing {
		w.size = 0
	}
}

func (w *saver) write() error {
	if free := w.DiskFree(); free >= 0 && free < diskFreeMin {
		return fmt.Errorf("less than %d MiB of disk space is free", diskFreeMin>>20)
	}
	if w.size == 0 || w.size > w.rewriteAt {
		file := w.store.appendBlock([]byte(fileHeader), true)
		w.size, w.rewriteAt = len(file), 2*len(file)+appendSlack
		return atomicfile.Write(w.Path, file, 0o600)
	}
	block := w.store.appendBlock(nil, false)
	if len(block) == 0 {
		return nil
	}
	f, err := os.OpenFile(w.Path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	w.size += len(block)
	_, err = f.Write(block) // not flushed: after a power failure, load drops an incomplete block
	return errors.Join(err, f.Close())
}
