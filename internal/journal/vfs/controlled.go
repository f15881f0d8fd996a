package vfs

import (
	"bytes"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

// StalledDisk is the content of a control file that stalls the disk. See ControlledFS.
const StalledDisk = "stalled"

// controlInterval is how long the content of a control file is cached.
const controlInterval = 10 * time.Millisecond

// stalled is the flush delay of a stalled disk.
const stalled time.Duration = -1

// ControlledFS wraps base in a disk that another process can slow down or stall by replacing the
// control file, which must exist. Its content is one of:
//
//	(empty)  the disk is healthy
//	300ms    each flush is delayed by this duration
//	stalled  every operation that modifies the disk blocks until the content changes; reads work
func ControlledFS(base FS, control string) (FS, error) {
	c := &diskControl{name: control}
	if err := c.load(); err != nil {
		return nil, err
	}
	fs := NewFaultFS(base)
	for _, op := range []Op{OpSync, OpSyncDir} {
		fs.Inject(Fault{Op: op, Delay: c.delayFlush})
	}
	for _, op := range []Op{OpWrite, OpCreate, OpRename, OpRemove, OpTruncate} {
		fs.Inject(Fault{Op: op, Delay: c.waitWhileStalled})
	}
	return fs, nil
}

// diskControl caches the content of a control file.
type diskControl struct {
	name   string
	delay  atomic.Int64 // of each flush, or stalled
	loaded atomic.Pointer[time.Time]
}

func (c *diskControl) load() error {
	now := time.Now()
	defer c.loaded.Store(&now) // last, so that no other caller takes the old delay for current
	b, err := os.ReadFile(c.name)
	if err != nil {
		return fmt.Errorf("read disk fault file: %w", err)
	}
	var delay time.Duration
	switch text := string(bytes.TrimSpace(b)); text {
	case "":
	case StalledDisk:
		delay = stalled
	default:
		if delay, err = time.ParseDuration(text); err != nil || delay < 0 {
			return fmt.Errorf("invalid disk fault %.40q in %s (use %q, a flush delay such as 300ms, or an empty file)",
				text, c.name, StalledDisk)
		}
	}
	c.delay.Store(int64(delay))
	return nil
}

// current returns the delay that the control file specifies.
func (c *diskControl) current() time.Duration {
	if time.Since(*c.loaded.Load()) >= controlInterval {
		_ = c.load() // the last valid content stays in effect
	}
	return time.Duration(c.delay.Load())
}

func (c *diskControl) waitWhileStalled() {
	for c.current() == stalled {
		time.Sleep(controlInterval)
	}
}

func (c *diskControl) delayFlush() {
	c.waitWhileStalled()
	time.Sleep(c.current())
}
