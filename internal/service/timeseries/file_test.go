package timeseries

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"
)

// openSaver loads a file into a new store, as a starting node does.
func openSaver(path string) (*saver, *bytes.Buffer) {
	var log bytes.Buffer
	w := &saver{File: File{path, func() int64 { return -1 }, slog.New(slog.NewTextHandler(&log, nil))}, store: New()}
	w.load()
	return w, &log
}

func wave(i int) float32 { return float32(i / 3 % 2) } // its averages return to earlier values

func expectSaved(t *testing.T, w *saver) {
	t.Helper()
	loaded, log := openSaver(w.Path)
	for i := range Resolutions {
		want := query(w.store, queue, i)
		if got := loaded.store.Query([]Key{queue}, i, want[0].Interval, 1<<31); !reflect.DeepEqual(got, want) || log.Len() > 0 {
			t.Fatalf("resolution %d: got %v, want %v; log: %s", i, got, want, log)
		}
	}
}

func TestEverySaveSurvivesACrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	w, _ := openSaver(path)
	for i := range 40 {
		record(w.store, 7*i, 7*i+7, wave)
		w.save()
		expectSaved(t, w)
		if i%10 == 9 {
			w, _ = openSaver(path)
		}
	}
	uninterrupted := New()
	record(uninterrupted, 0, 280, wave)
	if got, want := query(w.store, queue, 2), query(uninterrupted, queue, 2); !reflect.DeepEqual(got, want) {
		t.Errorf("restarts changed the averages: got %v, want %v", got, want)
	}
}

func TestStopSavesTheLatestSamples(t *testing.T) {
	w, _ := openSaver(filepath.Join(t.TempDir(), "history"))
	record(w.store, 0, 5, wave)
	w.store.Persist(w.File)()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(w.Path); err == nil {
			break
		}
	}
	expectSaved(t, w)
}

func TestIdleSeriesAreNotWrittenAgainAndTheFileIsCompacted(t *testing.T) {
	w, _ := openSaver(filepath.Join(t.TempDir(), "history"))
	values := map[Key]Values{}
	for id := range uint64(1000) {
		values[Key{Kind: 1, ID: id + 1}] = Values{2: 5, 3: 1}
	}
	sizes := make([]int64, 3)
	for i := range sizes {
		if i == 2 {
			w.rewriteAt = w.size - 1
		}
		w.store.Record(start.Add(time.Duration(i)*time.Hour), values)
		w.save()
		info, err := os.Stat(w.Path)
		if err != nil {
			t.Fatal(err)
		}
		sizes[i] = info.Size()
	}
	if sizes[1]-sizes[0] > 200 || sizes[2] >= sizes[1] {
		t.Errorf("file sizes: %v", sizes)
	}
	expectSaved(t, w)
}

func TestDamageLosesOnlyTheBlocksFromThereOn(t *testing.T) {
	s := New()
	record(s, 0, 4, wave)
	file := s.appendBlock([]byte(fileHeader), true)
	firstEnd := len(file)
	record(s, 4, 8, wave)
	file = s.appendBlock(file, false)
	for at := range file {
		flipped, want := bytes.Clone(file), 0
		if flipped[at] ^= 0x40; at >= firstEnd {
			want = 4
		}
		for _, damaged := range [][]byte{flipped, file[:at]} {
			loaded := New()
			var err error
			loaded.series, err = decodeFile(damaged)
			whole := len(damaged) == firstEnd || len(damaged) == len(fileHeader)
			if got := len(query(loaded, queue, 0)); got != want || (err == nil) != whole {
				t.Fatalf("damage at byte %d: got %d intervals, want %d; err: %v", at, got, want, err)
			}
		}
	}
}

// After a power failure, a file can have its new size without the appended data.
func TestZerosAtTheEndLoseNoEarlierBlock(t *testing.T) {
	s, loaded := New(), New()
	record(s, 0, 4, wave)
	var err error
	loaded.series, err = decodeFile(append(s.appendBlock([]byte(fileHeader), true), make([]byte, 512)...))
	if got := len(query(loaded, queue, 0)); got != 4 || err == nil {
		t.Errorf("got %d intervals and the error %v, want 4 and an error", got, err)
	}
}

func TestCorruptFileIsReportedAndReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	if err := os.WriteFile(path, []byte(fileHeader+"not a block"), 0o600); err != nil {
		t.Fatal(err)
	}
	w, log := openSaver(path)
	if !strings.Contains(log.String(), "truncated block at byte 12") {
		t.Errorf("log: %s", log)
	}
	record(w.store, 0, 5, wave)
	w.save()
	expectSaved(t, w)
}

func TestSavingResumesAfterAFailure(t *testing.T) {
	w, log := openSaver(filepath.Join(t.TempDir(), "history"))
	free := int64(diskFreeMin - 1)
	w.DiskFree = func() int64 { return free }
	record(w.store, 0, 5, wave)
	w.save()
	w.save()
	if _, err := os.Stat(w.Path); err == nil || strings.Count(log.String(), "failed to save") != 1 {
		t.Errorf("on a full disk: stat: %v; log: %s", err, log)
	}
	free++
	w.save()
	expectSaved(t, w)
	if err := os.Remove(w.Path); err != nil {
		t.Fatal(err)
	}
	record(w.store, 5, 9, wave)
	w.save() // fails to append
	w.save()
	expectSaved(t, w)
}

func TestStalledDiskBlocksNoCaller(t *testing.T) {
	w, _ := openSaver(filepath.Join(t.TempDir(), "history"))
	if err := syscall.Mkfifo(w.Path, 0o600); err != nil { // opening it blocks
		t.Fatal(err)
	}
	w.DiskFree = func() int64 { return 0 } // so that nothing is written after the test
	stop := w.store.Persist(w.File)
	record(w.store, 0, 5, wave)
	if got := query(w.store, queue, 0); len(got) != 5 {
		t.Errorf("got %v", got)
	}
	stop()
	if f, err := os.OpenFile(w.Path, os.O_WRONLY, 0); err == nil { // releases the goroutine
		f.Close()
	}
}

func FuzzApplyBlock(f *testing.F) {
	s := New()
	record(s, 0, 8, wave)
	f.Add(s.appendBlock(nil, true)[blockHeaderSize:])
	f.Fuzz(func(_ *testing.T, payload []byte) {
		if s := New(); applyBlock(s.series, payload) == nil {
			record(s, 8, 10, wave)
			query(s, queue, 0)
		}
	})
}
