package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/util/ctxtime"
)

// The offsets of consumer groups are not in the catalog, so they cannot change together with it. The commit of a
// restore stores them as pending documents instead. Whichever node has the restore lock applies them and deletes the
// documents. Until then, the front ends make these groups wait: see front.OffsetsPending.

// pending is the document with the offsets of one Kafka group, or of all RocketMQ groups.
type pending struct {
	Offsets []groupOffset  `json:"offsets,omitempty"`
	Records []offsetRecord `json:"records,omitempty"`
}

// groupOffset is the position of a Kafka group in one partition.
type groupOffset struct {
	Topic     string      `json:"topic"`
	TopicID   string      `json:"topic_id,omitempty"` // set for share groups only
	Partition int32       `json:"partition"`
	Offset    core.Offset `json:"offset"`
	Metadata  string      `json:"metadata,omitempty"`
}

// noOffset deletes the offset of a Kafka group.
const noOffset core.Offset = -1

// offsetRecord is a record for rocketOffsets. Without a value it deletes an offset.
type offsetRecord struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value,omitempty"`
}

func (p *pending) change(protocol sharing.Protocol, group string) core.Change {
	b, err := json.Marshal(p)
	core.Assert(err == nil, "failed to encode offsets: %v", err)
	return core.Change{Key: front.PendingOffsetsKey(string(protocol), group), Value: b, Expect: core.NoRevision}
}

// appliersMax is how many groups get their offsets concurrently.
const appliersMax = 8

// applyPending applies all pending offsets, and returns a note for each group that can never get them. The caller has
// the restore lock. If this node does not serve Kafka, Kafka's offsets are left to other nodes unless discard is set.
func (s *Server) applyPending(ctx context.Context, discard bool) (notes []string, err error) {
	docs := s.c.Documents(front.PendingOffsetsPrefix)
	slices.Reverse(docs) // RocketMQ's first, since all its groups wait for one document
	next := make(chan core.Document)
	var mu sync.Mutex // guards notes and err
	var wait sync.WaitGroup
	for range min(appliersMax, len(docs)) {
		wait.Go(func() {
			for d := range next {
				note, failed := s.applyDocument(ctx, d, discard)
				mu.Lock()
				if note != "" {
					notes = append(notes, note)
				}
				err = cmp.Or(err, failed)
				mu.Unlock()
			}
		})
	}
	for _, d := range docs {
		next <- d
	}
	close(next)
	wait.Wait()
	return notes, err
}

func (s *Server) applyDocument(ctx context.Context, d core.Document, discard bool) (note string, err error) {
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	protocol, group, _ := strings.Cut(strings.TrimPrefix(d.Key, front.PendingOffsetsPrefix), "/")
	var p pending
	switch err = json.Unmarshal(d.Value, &p); {
	case err != nil:
		err = invalid("read pending offsets", "%v", err)
	case sharing.Protocol(protocol) == rocketMQ:
		err = s.appendRocketOffsets(ctx, p.Records)
	default:
		err = s.setKafkaOffsets(ctx, group, p.Offsets)
	}
	switch core.KindOf(err) {
	case core.OK:
	case core.Invalid, core.Conflict, core.NotExist: // for example, a group of another type has that name
		if errors.Is(err, monitor.ErrNotServed) && !discard {
			return "", err
		}
		s.o.Log.Warn("failed to restore consumer group offsets", "protocol", protocol, "group", group, "err", err)
		note = fmt.Sprintf("the offsets of %s group %q were not restored: %v", protocol, group, err)
	default:
		return "", err
	}
	_, err = s.put(ctx, core.Change{Key: d.Key, Expect: d.Revision})
	return note, err
}

func (s *Server) setKafkaOffsets(ctx context.Context, group string, offsets []groupOffset) error {
	var commits, shares []monitor.Progress
	for _, o := range offsets {
		p := monitor.Progress{Topic: o.Topic, TopicID: o.TopicID, Partition: int(o.Partition), Offset: &o.Offset,
			Metadata: o.Metadata}
		if o.TopicID == "" {
			commits = append(commits, p)
		} else {
			shares = append(shares, p)
		}
	}
	for _, at := range [][]monitor.Progress{commits, shares} {
		if len(at) == 0 {
			continue
		}
		if err := s.o.Offsets(ctx, kafka, group, at); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) appendRocketOffsets(ctx context.Context, records []offsetRecord) error {
	st := s.c.Streams().Lookup(rocketOffsets)
	if st == nil {
		return core.Fail("restore offsets", core.NotExist, "stream %s was deleted", rocketOffsets)
	}
	for some := range slices.Chunk(records, 1000) {
		o := &outcomes{left: 1, errs: make([]error, 1), done: make(chan struct{})}
		a := core.Append{Stream: st.ID, Origin: core.OriginMoved, Ack: core.AckCommit, To: o}
		for _, r := range some {
			a.Records = append(a.Records, core.Record{Stamp: -1, Key: r.Key, Value: r.Value})
		}
		s.c.Log().Append([]core.Append{a})
		select {
		case <-o.done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if o.errs[0] != nil {
			return o.errs[0]
		}
	}
	return nil
}

// resumeRetryMax is the longest pause between two attempts to apply pending offsets.
const resumeRetryMax = 10 * time.Second

// resume completes restores that were committed but not finished, on any node, until the Server is closed.
func (s *Server) resume() {
	defer close(s.resumed)
	changed := make(chan struct{}, 1)
	s.c.Cluster().Watch(front.RestorePrefix, func([]core.Document) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for {
		select {
		case <-s.open.Done():
			return
		case <-changed:
		}
		for pause := retryEvery; ; pause = min(2*pause, resumeRetryMax) {
			err := s.resumeOnce()
			if err == nil || ctxtime.Sleep(s.open, pause) != nil {
				break
			}
			if pause == resumeRetryMax && !errors.Is(err, monitor.ErrNotServed) {
				s.o.Log.Warn("failed to apply restored consumer offsets; retrying", "err", err)
			}
		}
	}
}

func (s *Server) resumeOnce() error {
	s.committing.Lock()
	defer s.committing.Unlock()
	if d, there := s.c.Cluster().Get(lockKey); there && d.Owner != s.self() {
		return nil // the watch reports when it is released
	}
	var err error
	if len(s.c.Documents(front.PendingOffsetsPrefix)) > 0 {
		if _, err = s.lock(s.open); err == nil {
			_, err = s.applyPending(s.open, false)
		}
	}
	return errors.Join(err, s.unlock())
}
