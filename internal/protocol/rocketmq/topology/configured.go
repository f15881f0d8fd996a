package topology

import (
	"errors"
	"fmt"
)

// The flush policies of a node's configuration.
const (
	FlushSync  = "sync"  // messages are on disk before they are acknowledged
	FlushAsync = "async" // they are flushed in the background
)

// Configured is what a node's configuration specifies for the node's own broker. An empty field specifies nothing.
type Configured struct {
	Mode    Mode   `json:"mode,omitempty"`
	Promote bool   `json:"promote,omitempty"` // part of the mode
	Flush   string `json:"flush,omitempty"`
}

// Check validates the values and their combination.
func (c Configured) Check() error {
	switch {
	case c.Mode != "" && (&GroupConf{Mode: c.Mode}).Check() != nil:
		return fmt.Errorf("invalid --rocketmq-mode %q (use single, async, sync, strict or dledger)", c.Mode)
	case c.Flush != "" && c.Flush != FlushSync && c.Flush != FlushAsync:
		return fmt.Errorf("invalid --rocketmq-flush %q (use %s or %s)", c.Flush, FlushSync, FlushAsync)
	case c.Promote && c.Mode != ModeSync && c.Mode != ModeStrict:
		return errors.New("--rocketmq-promote requires --rocketmq-mode sync or strict")
	case c.Mode == ModeDLedger && c.Flush == FlushAsync:
		return errors.New("--rocketmq-flush async cannot be used with --rocketmq-mode dledger, which always flushes messages " +
			"before it acknowledges them")
	}
	return nil
}

// changesMode reports whether c specifies a mode that the previous configuration did not.
func (c Configured) changesMode(before Configured) bool {
	return c.Mode != "" && (c.Mode != before.Mode || c.Promote != before.Promote)
}

// applyTo records c in a broker's document, and applies the values that differ from the previous record. The others
// stay as an administrator may have changed them since.
func (c Configured) applyTo(d *GroupDoc) {
	before := d.Configured
	d.Configured = c
	if c.changesMode(before) {
		if c.Mode != d.Mode {
			d.Copies = 0
		}
		d.Mode, d.Promote = c.Mode, c.Promote
	}
	if c.Flush != "" && c.Flush != before.Flush {
		d.SetFlush(c.Flush == FlushSync)
	}
}

// ApplyConfigured stores the configuration with which a broker's node has started, and converts the broker's queues if
// it has changed. Call it after Cluster.Sync. done is called once.
func (v *View) ApplyConfigured(name string, c Configured, done func(error)) {
	before := v.Group(name).Configured
	if before == c {
		done(nil)
		return
	}
	if !c.changesMode(before) { // the reconciler applies a new flush policy
		v.AlterGroup(name, c.applyTo, done)
		return
	}
	v.convertGroup(name, c.applyTo, done)
}
