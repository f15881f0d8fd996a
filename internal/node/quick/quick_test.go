package quick

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"trine/internal/journal"
)

// pair gives both ends of a connection.
func pair(t *testing.T) (*Conn, *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := Listener{l}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); s.Close() })
	return s.(*Conn), c.(*net.TCPConn)
}

func TestAConnectionReadsAsAnyOther(t *testing.T) {
	s, c := pair(t)
	b := make([]byte, 10)
	go func() { time.Sleep(10 * time.Millisecond); c.Write([]byte("late")) }() // s waits for it
	if n, err := s.Read(b); err != nil || string(b[:n]) != "late" {
		t.Errorf("%q, %v", b[:n], err)
	}
	_ = s.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	if _, err := s.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after its deadline: %v", err)
	}
	_ = s.SetReadDeadline(time.Time{})
	c.CloseWrite()
	if _, err := s.Read(b); err != io.EOF {
		t.Errorf("after the client's last byte: %v", err)
	}
	s, c = pair(t)
	_ = c.SetLinger(0)
	c.Close()
	if _, err := s.Read(b); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("after a reset: %v", err)
	}
	s.Close()
	if _, err := s.Read(b); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}

func TestWhatASocketDoesNotTakeIsLeft(t *testing.T) {
	s, c := pair(t)
	parts := make([][]byte, 3000) // more than one system call takes
	for i := range parts {
		parts[i] = bytes.Repeat([]byte{byte(i)}, 10_000)
	}
	all := bytes.Join(parts, nil)
	sent := 0
	for range 3 {
		sent += s.TryWrite(all[sent:])
	}
	if sent == 0 || sent == len(all) {
		t.Fatalf("%d of %d bytes were taken", sent, len(all))
	}
	got := make([]byte, len(all))
	if _, err := io.ReadFull(c, got[:sent]); err != nil || !bytes.Equal(got[:sent], all[:sent]) {
		t.Fatalf("they came differently: %v", err)
	}
	some := s.TryWrite(parts...)
	if some == 0 {
		t.Fatal("nothing was taken although there is room")
	}
	if _, err := io.ReadFull(c, got[:some]); err != nil || !bytes.Equal(got[:some], all[:some]) {
		t.Fatalf("parts came differently: %v", err)
	}
	s.Close()
	if n := s.TryWrite([]byte("x")); n != 0 {
		t.Errorf("a closed connection took %d bytes", n)
	}
}

func nothing() int64 { return 0 }

func TestFilesAreWrittenWhereTheyAreOpen(t *testing.T) {
	dir := t.TempDir()
	fs := Files(nothing)
	f, err := fs.Create(filepath.Join(dir, "a"))
	if err != nil {
		t.Fatal(err)
	}
	want := make([]byte, writeMax+100)
	for _, size := range []int{3, writeMax, writeMax + 1} {
		b := bytes.Repeat([]byte{byte(size%200 + 1)}, size)
		copy(want[50:], b)
		if n, err := f.WriteAt(b, 50); n != size || err != nil {
			t.Fatalf("%d bytes of %d were written: %v", n, size, err)
		}
	}
	if got, err := os.ReadFile(filepath.Join(dir, "a")); err != nil || !bytes.Equal(got, want[:len(got)]) {
		t.Errorf("the file has something else: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	other, err := os.Create(filepath.Join(dir, "other")) // gets the number that is free now
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if n, err := f.WriteAt([]byte("x"), 0); n != 0 || !errors.Is(err, os.ErrClosed) {
		t.Errorf("a closed file took %d bytes: %v", n, err)
	}
	if st, err := other.Stat(); err != nil || st.Size() != 0 {
		t.Errorf("another file was written: %v", err)
	}
}

func TestAFullDiskIsSaid(t *testing.T) {
	f, err := Files(nothing).Open("/dev/full")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if n, err := f.WriteAt([]byte("x"), 0); n != 0 || !journal.Full(err) {
		t.Errorf("%d bytes were written: %v", n, err)
	}
}

func TestALateWriteIsRememberedForAWhile(t *testing.T) {
	var l lateness
	now := time.Now()
	if l.took(writeLate, now); l.lately(now) {
		t.Error("a write in time counts as late")
	}
	l.took(writeLate+1, now)
	if !l.lately(now.Add(lateFor-1)) || l.lately(now.Add(lateFor)) {
		t.Error("a late write is not remembered for as long as it should be")
	}
}

// TestOnlyWhoDoesLittleElseKeepsAProcessorForAFlush: the next flush goes by how long the last took, and by what was
// done meanwhile.
func TestOnlyWhoDoesLittleElseKeepsAProcessorForAFlush(t *testing.T) {
	done, each := int64(0), int64(0)
	fs := Files(func() int64 { done += each; return done }).(*files)
	now, takes := time.Now(), time.Duration(0)
	fs.now = func() time.Time { now = now.Add(takes); return now }
	f, err := fs.Create(filepath.Join(t.TempDir(), "a"))
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range []struct {
		each  int64
		takes time.Duration
		calm  bool
	}{{littleElse, flushLate, true}, {littleElse + 1, 0, false}, {0, flushLate + 1, false}, {0, 0, true}} {
		each, takes = one.each, one.takes
		if _, err := f.WriteAt([]byte("x"), 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil || fs.calm.Load() != one.calm {
			t.Errorf("%d things done in %s: %v, calm %t", one.each, one.takes, err, fs.calm.Load())
		}
	}
	f.Close()
	if err := f.Sync(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a closed file was flushed: %v", err)
	}
}

func TestMuchIsFlushedTheOrdinaryWay(t *testing.T) {
	if runtime.GOMAXPROCS(0) == 1 {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	}
	fs := Files(nothing).(*files)
	name := filepath.Join(t.TempDir(), "a")
	f, err := fs.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	again, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	for _, one := range []struct {
		what  string
		file  journal.File
		size  int
		quick bool
	}{{"a little", f, writeMax, true}, {"much", f, writeMax + 1, false}, {"a little after much", f, 1, true},
		{"what was written before it was opened", again, 0, false}, {"a little after that", again, 1, true}} {
		if _, err := one.file.WriteAt(make([]byte, one.size), 0); err != nil {
			t.Fatal(err)
		}
		fs.calm.Store(true)
		if quick := fs.mayKeep(one.file.(*file).unflushed.Load()); quick != one.quick {
			t.Errorf("%s: %t", one.what, quick)
		}
		if err := one.file.Sync(); err != nil {
			t.Fatal(err)
		}
	}
}
