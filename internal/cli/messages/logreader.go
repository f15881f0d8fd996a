package messages

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
)

const (
	commitInterval = time.Second
	// seekInterval is how often the reader tries again to find its position in unavailable partitions.
	seekInterval = time.Second
	// blockedAfter is how long an open transaction holds back --follow before a warning is printed.
	blockedAfter = 5 * time.Second
	// cursorsPerRequest keeps requests below the size limit of the HTTP API.
	cursorsPerRequest = 4000
)

// offsets maps partitions to the offset of their next message.
type offsets map[core.StreamID]core.Offset

// logReader reads a topic or a stream queue, or peeks at a queue. The node keeps no state for it, so it can continue on
// any node.
type logReader struct {
	*consumer
	cursors []bulk.Cursor // after the printed messages
	printed int

	unpositioned int // partitions without a cursor, because they have been unavailable since the start
	seekedAt     time.Time

	committed   offsets
	committedAt time.Time

	failing map[core.StreamID]outage
	blocked map[core.StreamID]blockage
}

// outage is the time since which a partition has been unreadable, and the latest reason.
type outage struct {
	since time.Time
	err   error
}

// blockage is an open transaction that a reader has reached.
type blockage struct {
	offset   core.Offset
	since    time.Time
	reported bool
}

func (r *logReader) run() error {
	r.failing, r.blocked = map[core.StreamID]outage{}, map[core.StreamID]blockage{}
	r.seek.Partial = true
	if err := r.addCursors(&r.seek); err != nil {
		return err
	}
	err := r.read()
	if !r.confirming {
		return err
	}
	if errors.Is(err, errOutputClosed) {
		term.Warn("%v; the offsets of the last messages were not committed, so group %q will read them again. "+
			"It will not read the earlier ones again, even if the next program did not process them", err, r.seek.Group)
	}
	if errors.Is(err, errCommit) {
		return err
	}
	return cmp.Or(r.commit(), err)
}

// addCursors starts to read the partitions that req selects, unless they are being read already.
func (r *logReader) addCursors(req *bulk.Seek) error {
	var found []bulk.Cursor
	if err := r.request(r.interrupted, "seek", req, func(body io.Reader) error { return json.NewDecoder(body).Decode(&found) }); err != nil {
		return err
	}
	known := r.offsets()
	r.unpositioned, r.seekedAt = 0, time.Now()
	for _, c := range found {
		if _, ok := known[c.Stream]; ok {
			continue
		}
		if r.trackAvailability(&c); c.Error != "" {
			r.unpositioned++
			continue
		}
		if r.warnMoved(&c); r.follow {
			c.End = math.MaxInt64
		} else if c.Stable < c.LogEnd && c.End == c.Stable && !req.Uncommitted {
			r.warnBlocked(&c)
		}
		r.cursors = append(r.cursors, c)
	}
	return nil
}

func (r *logReader) offsets() offsets {
	all := make(offsets, len(r.cursors))
	for _, c := range r.cursors {
		all[c.Stream] = c.Offset
	}
	return all
}

// read prints messages until the end, an interruption or an error.
func (r *logReader) read() error {
	for r.printed < r.count && r.interrupted.Err() == nil {
		if err := r.retryUnavailable(); err != nil {
			return err
		}
		active := r.activeCursors()
		if len(active) == 0 && r.unpositioned == 0 {
			break
		}
		if len(active) == 0 {
			_ = ctxtime.Sleep(r.interrupted, retryDelay)
			continue
		}
		fetched, messages, err := r.fetch(active)
		if r.interrupted.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		if err := r.write(r.printing, messages); err != nil {
			return err
		}
		r.printed += len(messages)
		if err := r.advance(fetched, len(messages) == 0); err != nil {
			return err
		}
		if r.confirming && time.Since(r.committedAt) >= commitInterval {
			if err := r.commit(); err != nil {
				return err
			}
		}
	}
	return nil
}

// activeCursors returns the cursors that have not reached their end.
func (r *logReader) activeCursors() []bulk.Cursor {
	active := slices.DeleteFunc(slices.Clone(r.cursors), func(c bulk.Cursor) bool { return c.Offset >= c.End })
	if r.follow || len(r.failing) > 0 { // the node reads the first cursors, so the same one must not always be first
		first := rand.IntN(max(len(active), 1))
		active = slices.Concat(active[first:], active[:first])
	}
	return active[:min(len(active), cursorsPerRequest)]
}

func (r *logReader) fetch(cursors []bulk.Cursor) (fetched *bulk.Fetched, messages []bulk.Message, err error) {
	req := bulk.Fetch{Cursors: cursors, Max: min(r.count-r.printed, bulk.BatchMessages), Wait: r.follow,
		Attributes: r.format == formatJSON, Uncommitted: r.seek.Uncommitted, Group: r.seek.Group}
	began := time.Now()
	err = r.request(r.interrupted, "fetch", req, func(body io.Reader) (err error) {
		fetched = &bulk.Fetched{}
		messages, err = bulk.ReadFrame(body, fetched)
		return err
	})
	size := 0
	for i := range messages {
		size += messages[i].Size()
	}
	r.sizer.Observe(size, time.Since(began))
	return fetched, messages, err
}

// advance adopts the cursors of a response.
func (r *logReader) advance(fetched *bulk.Fetched, empty bool) error {
	index := make(map[core.StreamID]int, len(r.cursors))
	for i, c := range r.cursors {
		index[c.Stream] = i
	}
	moved := false
	for _, c := range fetched.Cursors {
		if r.trackAvailability(&c); c.Error != "" {
			continue
		}
		r.warnMoved(&c)
		if r.follow {
			r.watchTransaction(&c)
		} else if c.Moved < 0 {
			c.End = c.Offset
		}
		moved = moved || c.Offset != r.cursors[index[c.Stream]].Offset
		r.cursors[index[c.Stream]] = c
	}
	if empty && !moved && (len(r.failing) > 0 || !r.follow) {
		_ = ctxtime.Sleep(r.interrupted, retryDelay)
	}
	if r.follow && len(r.seek.Partitions) == 0 && r.unpositioned == 0 && fetched.Partitions > len(r.cursors) {
		return r.addCursors(&bulk.Seek{Uncommitted: r.seek.Uncommitted}) // new partitions are read from their start
	}
	return nil
}

// trackAvailability records whether the partition of a cursor from a response is readable.
func (r *logReader) trackAvailability(c *bulk.Cursor) {
	if c.Error == "" {
		delete(r.failing, c.Stream)
		return
	}
	o, known := r.failing[c.Stream]
	if o.err = fmt.Errorf("partition %d is unavailable: %s", c.Partition, term.Text(c.Error)); !known {
		o.since = time.Now()
	}
	if len(r.failing) == 0 {
		term.Warn("%v; retrying for up to %s", o.err, r.retryTimeout)
	}
	r.failing[c.Stream] = o
}

// retryUnavailable seeks again in the partitions that have no cursor yet. It returns an error if a partition has been
// unreadable for longer than --retry-timeout, but without --follow only after all other partitions have been read.
func (r *logReader) retryUnavailable() error {
	if r.unpositioned > 0 && time.Since(r.seekedAt) >= seekInterval {
		if err := r.addCursors(&r.seek); err != nil {
			return err
		}
	}
	readable := func(c bulk.Cursor) bool { return c.Offset < c.End && r.failing[c.Stream].err == nil }
	for _, o := range r.failing {
		if time.Since(o.since) >= r.retryTimeout && (r.follow || !slices.ContainsFunc(r.cursors, readable)) {
			return o.err
		}
	}
	return nil
}

func (r *logReader) warnMoved(c *bulk.Cursor) {
	switch {
	case c.Moved > 0 && r.target.Kind != bulk.Queue:
		term.Warn("offsets %d to %d of partition %d have been deleted; continuing at offset %d", c.Offset-c.Moved, c.Offset-1, c.Partition, c.Offset)
	case c.Moved < 0:
		term.Warn("offset %d is beyond the end of partition %d; continuing at offset %d", c.Offset-c.Moved, c.Partition, c.Offset)
	}
}

func (r *logReader) warnBlocked(c *bulk.Cursor) {
	term.Warn("partition %d has an open transaction; offsets %d to %d cannot be read until it ends "+
		"(see trine transaction list, or use --isolation read_uncommitted)", c.Partition, c.Stable, c.LogEnd-1)
}

// watchTransaction reports a transaction that has held back the cursor for blockedAfter.
func (r *logReader) watchTransaction(c *bulk.Cursor) {
	b, known := r.blocked[c.Stream]
	switch {
	case r.seek.Uncommitted || c.Offset < c.Stable || c.Stable >= c.LogEnd:
		delete(r.blocked, c.Stream)
	case !known || b.offset != c.Stable:
		r.blocked[c.Stream] = blockage{offset: c.Stable, since: time.Now()}
	case !b.reported && time.Since(b.since) >= blockedAfter:
		r.warnBlocked(c)
		b.reported = true
		r.blocked[c.Stream] = b
	}
}

var errCommit = errors.New("failed to commit offsets")

// commit stores the offsets after the printed messages, if they have changed.
func (r *logReader) commit() error {
	printed := r.offsets()
	if maps.Equal(printed, r.committed) {
		return nil
	}
	var changed []bulk.Cursor
	for stream, offset := range printed {
		if old, ok := r.committed[stream]; !ok || old != offset {
			changed = append(changed, bulk.Cursor{Stream: stream, Offset: offset})
		}
	}
	for part := range slices.Chunk(changed, cursorsPerRequest) {
		err := r.request(r.aborted, "commit", bulk.Commit{Group: r.seek.Group, Cursors: part}, func(io.Reader) error { return nil })
		if err != nil {
			return fmt.Errorf("%w, so the group will read the last messages again: %v", errCommit, err)
		}
	}
	r.committed, r.committedAt = printed, time.Now()
	return nil
}
