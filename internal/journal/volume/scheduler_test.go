package volume

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/journal/vfs"
)

const (
	kib = 1 << 10
	mib = 1 << 20
	ms  = time.Millisecond
)

var zeros = make([]byte, 16*mib)

// disk serves writes in the order of their arrival, in the virtual time of synctest.
type disk struct {
	vfs.FS

	mu      sync.Mutex
	rate    int64 // bytes per second
	latency time.Duration
	freeAt  time.Time
	cached  map[string]int64 // the end of each file
	stored  map[string]int64 // bytes that have reached the disk
	begun   map[string]int64 // bytes that were passed to it
	pieces  int
	open    int
	err     error // of each piece
	flushed int64 // the most that one flush had to write
}

type diskFile struct {
	vfs.File
	d    *disk
	name string
}

func (d *disk) Open(name string) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open++
	return &diskFile{d: d, name: name}, nil
}

func (d *disk) Remove(string) error { return nil }

func (d *disk) write(name string, n int64) {
	d.mu.Lock()
	d.begun[name] += n
	if now := time.Now(); d.freeAt.Before(now) {
		d.freeAt = now
	}
	d.freeAt = d.freeAt.Add(time.Duration(n * int64(time.Second) / d.rate))
	done := d.freeAt.Add(d.latency)
	d.mu.Unlock()
	time.Sleep(time.Until(done))
	d.locked(func() { d.stored[name] += n })
}

func (d *disk) locked(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

// storedMiB returns how much of a file has reached the disk.
func (d *disk) storedMiB(name string) (n int64) {
	d.locked(func() { n = d.stored[name] / mib })
	return n
}

func (f *diskFile) Close() error {
	f.d.locked(func() { f.d.open-- })
	return nil
}

func (f *diskFile) WriteAt(b []byte, pos int64) (int, error) {
	f.d.locked(func() { f.d.cached[f.name] = pos + int64(len(b)) })
	return len(b), nil
}

func (f *diskFile) WriteBack(_, n int64) (err error) {
	f.d.write(f.name, n)
	f.d.locked(func() { f.d.pieces, err = f.d.pieces+1, f.d.err })
	return err
}

func (f *diskFile) Sync() error {
	var n int64
	f.d.locked(func() {
		n = f.d.cached[f.name] - f.d.begun[f.name]
		if f.name != logName {
			f.d.flushed = max(f.d.flushed, n)
		}
	})
	f.d.write(f.name, n)
	return nil
}

const logName = "d/wal/1.wal"

type fixture struct {
	*testing.T
	*Scheduler
	disk     *disk
	failures chan error
	stop     chan struct{}
	writers  sync.WaitGroup
}

func simulate(t *testing.T, rate int64, latency time.Duration, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, failures: make(chan error, 100), stop: make(chan struct{}), disk: &disk{rate: rate, latency: latency,
			cached: map[string]int64{}, stored: map[string]int64{}, begun: map[string]int64{}}}
		f.Scheduler = New(f.disk, Config{BacklogMax: 128 * mib, Fail: func(err error) { f.failures <- err }})
		test(f)
		close(f.stop)
		f.writers.Wait()
		f.Close()
	})
}

// appender appends to one file.
type appender struct {
	vfs.File
	name string
	end  int64
}

func (f *fixture) file(name string) *appender {
	file, _ := f.Open(name)
	return &appender{File: file, name: name}
}

func (a *appender) append(n int) {
	a.WriteAt(zeros[:n], a.end)
	a.end += int64(n)
}

// repeat calls step until the test ends.
func (f *fixture) repeat(step func()) {
	f.writers.Go(func() {
		for {
			select {
			case <-f.stop:
				return
			default:
				step()
			}
		}
	})
}

// produce appends to a new segment like a client, at a rate in MiB per second. With 0, it appends as fast as it may.
func (f *fixture) produce(name string, rate int) *appender {
	a := f.file("d/seg/" + name)
	f.repeat(func() {
		f.AwaitRoom([]string{a.name})
		if rate == 0 {
			a.append(mib)
			return
		}
		a.append(64 * kib)
		time.Sleep(time.Second / time.Duration(16*rate))
	})
	return a
}

// copy appends to a new segment like the cleaner.
func (f *fixture) copy() string {
	a := f.file("d/seg/copy")
	f.repeat(func() {
		a.append(mib)
		f.Pace(a.name)
	})
	return a.name
}

// rates returns how many MiB per second the disk stores of each file, once the window has adapted.
func (f *fixture) rates(names ...string) []int64 {
	time.Sleep(5 * time.Second)
	rates := make([]int64, len(names))
	for i, name := range names {
		rates[i] = f.disk.storedMiB(name)
	}
	time.Sleep(2 * time.Second)
	for i, name := range names {
		rates[i] = (f.disk.storedMiB(name) - rates[i]) / 2
	}
	return rates
}

// slowestFlush returns the longest of many small flushes of the log.
func (f *fixture) slowestFlush() (slowest time.Duration) {
	log := f.file(logName)
	for range 100 {
		time.Sleep(7 * ms)
		began := time.Now()
		log.append(4 * kib)
		log.Sync()
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

func (f *fixture) atLeast(what string, got, want int64) {
	if f.Helper(); got < want {
		f.Errorf("%s: got %d, want at least %d", what, got, want)
	}
}

func TestWindowFillsEachDiskAndKeepsItsQueueShort(t *testing.T) {
	for _, c := range []struct {
		mibPerSecond   int64
		latency, flush time.Duration
	}{{30, 6 * ms, 40 * ms}, {125, 1500 * time.Microsecond, 12 * ms}, {500, 20 * ms, 65 * ms}, {2000, ms / 10, 8 * ms}} {
		t.Run(fmt.Sprint(c.mibPerSecond, c.latency), func(t *testing.T) {
			simulate(t, c.mibPerSecond*mib, c.latency, func(f *fixture) {
				f.atLeast("MiB per second", f.rates(f.produce("a", 0).name)[0], c.mibPerSecond*95/100)
				if got := f.slowestFlush(); got > c.flush {
					f.Errorf("a flush of the log took %v, want at most %v", got, c.flush)
				}
			})
		})
	}
}

func TestOnlyAFastDiskGetsLargePiecesBelowItsLimit(t *testing.T) {
	for _, c := range []struct {
		mibPerSecond int64
		latency      time.Duration
		least, most  int // pieces for 200 MiB
	}{{125, 1500 * time.Microsecond, 790, 800}, {2000, ms / 10, 50, 80}} {
		simulate(t, c.mibPerSecond*mib, c.latency, func(f *fixture) {
			f.produce("a", 40)
			time.Sleep(5 * time.Second)
			f.disk.locked(func() {
				if f.disk.pieces < c.least || f.disk.pieces > c.most {
					f.Errorf("%d MiB/s: %d pieces, want %d to %d", c.mibPerSecond, f.disk.pieces, c.least, c.most)
				}
			})
		})
	}
}

func TestWindowFollowsAChangeOfTheDisk(t *testing.T) {
	simulate(t, 1000*mib, ms/10, func(f *fixture) {
		name := f.produce("a", 0).name
		f.rates(name)
		f.disk.locked(func() { f.disk.rate, f.disk.latency = 200*mib, 20*ms })
		f.atLeast("MiB per second with a high latency", f.rates(name)[0], 190)
		f.disk.locked(func() { f.disk.rate, f.disk.latency = 100*mib, ms })
		f.rates(name)
		if got := f.slowestFlush(); got > 15*ms {
			f.Errorf("a flush of the log took %v after the latency had fallen", got)
		}
	})
}

func TestWindowKeepsADiskBusyWhoseLatencyVaries(t *testing.T) {
	for _, c := range []struct {
		slow          time.Duration // for three quarters of each second
		offered, want int64         // MiB per second
	}{{50 * ms, 40, 39}, {50 * ms, 0, 42}, {15 * ms, 45, 44}, {15 * ms, 0, 45}} {
		simulate(t, 60*mib, c.slow, func(f *fixture) {
			f.repeat(func() {
				time.Sleep(750 * ms)
				f.disk.locked(func() { f.disk.latency = 2 * ms })
				time.Sleep(250 * ms)
				f.disk.locked(func() { f.disk.latency = c.slow })
			})
			name := f.produce("a", int(c.offered)).name
			time.Sleep(10 * time.Second)
			before := f.disk.storedMiB(name)
			time.Sleep(20 * time.Second)
			f.atLeast(fmt.Sprintf("MiB per second with %v and %d offered", c.slow, c.offered), (f.disk.storedMiB(name)-before)/20, c.want)
		})
	}
}

func TestQueueStaysShortWhenTheThroughputFalls(t *testing.T) {
	simulate(t, 125*mib, ms, func(f *fixture) {
		f.rates(f.produce("a", 0).name)
		for range 3 {
			f.disk.locked(func() { f.disk.rate = 125 * mib })
			time.Sleep(time.Second)
			f.disk.locked(func() { f.disk.rate = 16 * mib })
			time.Sleep(300 * ms)
			if got := f.slowestFlush(); got > 50*ms {
				f.Errorf("a flush of the log took %v, want at most the time of three pieces", got)
			}
		}
	})
}

func TestBackgroundWritesGetWhatClientsLeaveButNeverStop(t *testing.T) {
	for _, c := range []struct{ offered, live, background int64 }{{80, 79, 19}, {0, 86, 12}} {
		simulate(t, 100*mib, ms, func(f *fixture) {
			rates := f.rates(f.produce("a", int(c.offered)).name, f.copy())
			f.atLeast("MiB per second of the clients", rates[0], c.live)
			f.atLeast("MiB per second in the background", rates[1], c.background)
		})
	}
}

func TestLargeFlushesOfTheLogLeaveAShareToOtherFiles(t *testing.T) {
	simulate(t, 100*mib, ms, func(f *fixture) {
		log := f.file(logName)
		f.repeat(func() {
			log.append(16 * mib)
			log.Sync()
		})
		rates := f.rates(f.produce("a", 0).name, logName)
		f.atLeast("MiB per second of the segment", rates[0], 30)
		f.atLeast("MiB per second of the log", rates[1], 30)
	})
}

func TestLargeMessagesKeepTheQueueOfAFastDiskShort(t *testing.T) {
	const messageBytes = 15_000_000
	for _, c := range []struct {
		mibPerSecond int64
		flush        time.Duration
	}{{500, 4 * ms}, {1000, ms}, {2000, ms}} {
		t.Run(fmt.Sprint(c.mibPerSecond), func(t *testing.T) {
			simulate(t, c.mibPerSecond*mib, ms/10, func(f *fixture) {
				messages, limit := 0, time.Duration(messageBytes*int64(time.Second)/(c.mibPerSecond*mib))+2*ms
				f.repeat(func() {
					messages++
					a, began := f.file(fmt.Sprint("d/seg/", messages)), time.Now()
					for left := messageBytes; left > 0; left -= 4 * mib {
						a.append(min(left, 4*mib))
						time.Sleep(ms) // copying to the page cache
					}
					a.Sync()
					if time.Since(began) > limit {
						f.Errorf("message %d took %v, want at most %v", messages, time.Since(began), limit)
					}
					time.Sleep(97 * ms)
				})
				time.Sleep(5 * time.Second)
				if got := max(f.slowestFlush(), f.slowestFlush(), f.slowestFlush()); got > c.flush {
					f.Errorf("a flush of the log took %v, want at most %v", got, c.flush)
				}
			})
		})
	}
}

func TestOnlyFilesAboveTheirShareAreCongested(t *testing.T) {
	simulate(t, 20*mib, ms, func(f *fixture) {
		bulk, modest := f.produce("bulk", 0), f.file("d/seg/modest")
		f.rates()
		for range 500 {
			modest.append(64 * kib)
			if time.Sleep(16 * ms); f.Congested(modest.name) {
				f.Fatal("a file with a fifth of the throughput is congested")
			}
		}
		synctest.Wait()
		var backlog int64
		f.disk.locked(func() { backlog = (f.disk.cached[bulk.name] - f.disk.stored[bulk.name]) / mib })
		if !f.Congested(bulk.name) || backlog < 35 || backlog > 45 {
			f.Errorf("congested: %t, with %d MiB; want two seconds of the throughput", f.Congested(bulk.name), backlog)
		}
	})
}

func TestFlushGoesFirstAndEndsAlthoughAppendsContinue(t *testing.T) {
	simulate(t, 100*mib, ms, func(f *fixture) {
		a, b := f.produce("a", 0), f.file("d/seg/b")
		f.produce("c", 0)
		f.rates()
		b.append(10 * mib)
		began := time.Now()
		if err := b.Sync(); err != nil || time.Since(began) > 200*ms {
			f.Errorf("the flush of 10 MiB took %v: %v", time.Since(began), err)
		}
		b.append(10 * mib)
		time.AfterFunc(50*ms, func() { b.append(16 * mib) }) // a writer that had found room before
		if err := errors.Join(b.Sync(), a.Sync()); err != nil || f.disk.flushed > 2*mib {
			f.Errorf("a flush passed %d bytes to the disk at once: %v", f.disk.flushed, err)
		}
	})
}

func TestFlushDoesNotHoldAWriterThatTheDiskCanOvertake(t *testing.T) {
	simulate(t, 100*mib, ms, func(f *fixture) {
		a := f.file("d/seg/a")
		a.append(16 * mib)
		time.AfterFunc(50*ms, func() {
			if f.Congested(a.name) {
				f.Error("the flush holds the writer")
			}
		})
		a.Sync()
	})
}

func TestSmallWritesAreLeftToTheirFlushAndForgotten(t *testing.T) {
	simulate(t, 100*mib, ms, func(f *fixture) {
		small, large, removed := f.file("d/seg/a"), f.file("d/pack/b"), f.file("d/seg/c")
		small.append(directBytes)
		small.Sync()
		if f.disk.pieces != 0 {
			f.Errorf("%d pieces for a small flush", f.disk.pieces)
		}
		large.append(3*mib + 100)
		removed.append(16 * mib)
		f.Remove(removed.name)
		time.Sleep(time.Second)
		if got := f.disk.storedMiB(large.name); got != 3 || f.disk.storedMiB(removed.name) > 0 {
			f.Errorf("%d MiB of the pack, and %d of the removed file", got, f.disk.storedMiB(removed.name))
		}
		large.Sync()
		if len(f.files) != 0 || f.disk.open != 3 || f.queued != [classes]int64{} {
			f.Errorf("%d files are tracked, %d are open, and %v bytes are queued", len(f.files), f.disk.open, f.queued)
		}
	})
}

func TestFailedPieceFailsEveryFlushAndEndsAllWaits(t *testing.T) {
	simulate(t, 100*mib, ms, func(f *fixture) {
		f.disk.err = syscall.ENOSPC
		a, other := f.file("d/seg/a"), f.file("d/seg/b")
		a.append(PieceBytesMin) // it is in flight, and leaves nothing to the flush
		for _, err := range []error{a.Sync(), <-f.failures, other.Sync()} {
			if flush, ok := errors.AsType[*vfs.FlushError](err); !ok || flush.Name != a.name || vfs.Full(err) {
				f.Errorf("got %v, want a failed flush of %s", err, a.name)
			}
		}
		for range 20 {
			a.append(16 * mib)
		}
		f.AwaitRoom([]string{a.name})
		f.Pace(a.name)
		if f.disk.pieces != 1 {
			f.Errorf("%d pieces, want none after the first", f.disk.pieces)
		}
	})
}
