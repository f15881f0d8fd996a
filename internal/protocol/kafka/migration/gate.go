package migration

import (
	"context"
	"slices"
	"strings"
	"time"

	"trine/internal/util/ctxtime"
)

const (
	announceInterval = 300 * time.Millisecond // for one group
	announcingMax    = 256                    // groups per node
)

// Covers reports whether a link has created a topic.
func (d *Driver) Covers(topic string) bool {
	_, ok := d.store.topic(topic)
	return ok
}

// GroupWaits reports whether a group has yet to move from the source of a link, and asks the link to move it.
// A group that the link has not seen also waits for a following topic, because it may have just started on the source.
func (d *Driver) GroupWaits(name string, joins bool, topics []string) (waits bool) {
	if !d.store.used.Load() {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for link := range d.forwarders {
		g, known := d.store.group(link, name)
		affected := func(topic string) bool {
			t, _ := d.store.topic(topic)
			return t.link == link && (known || t.active())
		}
		if !g.Moved && (joins && known || slices.ContainsFunc(topics, affected)) {
			d.announce(link, strings.Clone(name))
			waits = true
		}
	}
	return waits
}

// announce tells a link in the background that a client of a group is waiting. Failures need no handling, because the
// client retries. The caller holds d.mu.
func (d *Driver) announce(link, group string) {
	key := groupKey(link, group)
	if d.announcing[key] || len(d.announcing) >= announcingMax {
		return
	}
	d.announcing[key] = true
	go func() {
		ctx, cancel := context.WithTimeout(d.ctx, requestTimeout)
		defer cancel()
		_, _ = d.Links.Send(ctx, link, []byte(group))
		_ = ctxtime.Sleep(ctx, announceInterval)
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.announcing, key)
	}()
}
