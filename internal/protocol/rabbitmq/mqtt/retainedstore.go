package mqtt

import (
	"context"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/topology"
)

func (s *Server) retainedChanged(stream *core.Stream, deleted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.retained[stream.ID]
	if h == nil {
		limits := retained.Limits{Messages: s.settings.RetainedMaxMessages, Bytes: s.settings.RetainedMaxBytes}
		h = host.New(s.hostConfig("MQTT retained messages", func(int32) statemachine.Machine { return retained.New(limits) }))
		s.retained[stream.ID] = h
		monitor := &garbageMonitor{server: s, stream: stream}
		monitor.schedule()
	}
	if deleted || s.ctx.Err() != nil {
		h.Close()
		delete(s.retained, stream.ID)
	} else {
		h.Led(0, stream)
	}
}

// retainedLeaders returns the stores that this node leads.
func (s *Server) retainedLeaders() (leaders []*host.Leader) {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.retained))
	s.mu.Unlock()
	for _, h := range all {
		leaders = append(leaders, h.All()...)
	}
	return leaders
}

var errSenderFailed = core.Fail("store retained message", core.Denied, "the publisher's node was declared failed")

func (s *Server) answerRetained(stream *core.Stream, body []byte, done func([]byte, error)) {
	r := &retained.Request{}
	if err := codec.Decode(body, r.Fields); err != nil {
		done(nil, err)
		return
	}
	if sender := session.Node(r.Sender); sender != 0 && !s.nodeAlive(sender) { // its messages could overwrite the wills of its clients
		s.core.Cluster().SyncFor(stream.ID, func(err error) {
			if err == nil && !s.nodeAlive(sender) {
				done(nil, errSenderFailed)
			} else {
				done(nil, errUnavailable)
			}
		})
		return
	}
	var leader *host.Leader
	s.mu.Lock()
	if h := s.retained[stream.ID]; h != nil {
		leader = h.Get(0)
	}
	s.mu.Unlock()
	askLeader(leader, statemachine.Event{What: r}, done)
}

// storeRetained stores those of the messages that have the Retain flag, and sets their Version. That stays 0 if the
// store is full. It creates the store if necessary.
func (s *Server) storeRetained(ctx context.Context, vhost string, r *retained.Request, messages []*mapping.Message) error {
	var stored []*mapping.Message
	now := s.clock().Wall
	for _, m := range messages {
		if !m.Retain || len(m.Only) > 0 {
			continue
		}
		next := retained.Message{Topic: m.Topic, Before: m.Before}
		if expiry := m.Properties.MessageExpiry; len(m.Payload) > 0 {
			if next.Packet = mapping.Pack(m.Publish); expiry.Present {
				next.Expires = now + core.Stamp(expiry.Value)*1000
			}
		}
		stored, r.Messages = append(stored, m), append(r.Messages, next)
	}
	if len(stored) == 0 {
		return nil
	}
	name := topology.RetainedName(vhost)
	if err := s.change(ctx, func(tx *front.Tx) {
		if s.core.Streams().Lookup(name) != nil {
			return
		}
		if topology.HostExists(tx, vhost) {
			tx.Apply(core.Change{Define: stateDefinition(name)})
		}
	}); err != nil {
		return err
	}
	var a retained.Answer
	if err := s.ask(ctx, name, r.Fields, a.Fields); err != nil {
		return err
	}
	for i, version := range a.Versions {
		stored[i].Version = int64(version)
	}
	return nil
}

// retainedMessage is a message in the store.
type retainedMessage struct {
	*mapping.Message
	stored, expires core.Stamp
}

// scanRetained calls page with the retained messages that match a filter, oldest first, from an offset up to a limit. An empty
// filter matches all. It returns the number of matches. This node's metadata must be up to date.
func (s *Server) scanRetained(ctx context.Context, vhost, filter string, from core.Offset, limit int,
	page func([]retainedMessage) error) (int, error) {
	name, total := topology.RetainedName(vhost), 0
	for r := (retained.Request{Filter: filter, From: from, Limit: limit}); ; {
		var a retained.Answer
		if err := s.withTimeout(ctx, func(ctx context.Context) error { return s.ask(ctx, name, r.Fields, a.Fields) }); err != nil {
			return total, ignoreNotExist(err)
		}
		total = max(total, a.Matches)
		for offsets := a.Offsets; len(offsets) > 0; {
			var err error
			offsets, err = s.scanPage(ctx, name, offsets, page)
			if err != nil {
				return total, err
			}
		}
		if r.Limit -= len(a.Offsets); len(a.Offsets) == a.Matches || r.Limit == 0 {
			return total, nil
		}
		r.From = core.Offset(a.Offsets[len(a.Offsets)-1]) + 1
	}
}

func (s *Server) withTimeout(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return do(ctx)
}

func ignoreNotExist(err error) error {
	if core.KindOf(err) == core.NotExist {
		return nil
	}
	return err
}

const (
	retainedReadBytes = 256 << 10
	retainedSizeGuess = 512 // of a record, so that a read for few messages is small
)

// scanPage calls page with the messages at the first offsets, and returns the offsets that remain. Their memory is
// reserved until page returns.
func (s *Server) scanPage(ctx context.Context, name string, offsets []uint64, page func([]retainedMessage) error) (rest []uint64, err error) {
	stream := s.core.Streams().Lookup(name)
	if stream == nil {
		return nil, nil
	}
	part := core.ReadPart{Stream: stream.ID, From: core.Offset(offsets[0]), BytesMax: min(len(offsets)*retainedSizeGuess, retainedReadBytes)}
	read, release := s.retainedReads.open(part)
	defer release()
	var messages []retainedMessage
	err = s.withTimeout(ctx, func(ctx context.Context) error {
		return retry(ctx, func() (err error) {
			var a core.ReadAnswer
			a, err = read.load(ctx, s.core.Log(), s.broker.Budget().Account(), part)
			a.Err = err
			messages, rest, err = s.decodeRetained(name, &a, offsets)
			return err
		})
	})
	if err != nil {
		return nil, ignoreNotExist(err)
	}
	return rest, page(messages)
}

// decodeRetained returns the messages of a read, and the offsets that remain. It skips those that compaction has
// removed: they were replaced, and a subscriber receives the new message like any other.
func (s *Server) decodeRetained(name string, a *core.ReadAnswer, offsets []uint64) (found []retainedMessage, rest []uint64, err error) {
	skipTo := func(next core.Offset) {
		for len(rest) > 0 && rest[0] < uint64(next) {
			rest = rest[1:]
		}
	}
	switch rest = offsets; {
	case core.KindOf(a.Err) == core.OutOfRange && a.Start > core.Offset(offsets[0]):
		skipTo(a.Start)
		return nil, rest, nil
	case a.Err != nil:
		return nil, rest, a.Err
	case len(a.Batches) == 0 && a.Committed > core.Offset(offsets[0]):
		skipTo(a.Committed)
	case len(a.Batches) == 0: // a new leader has not caught up
		return nil, rest, errUnavailable
	}
	for _, batch := range a.Batches {
		h, err := record.Parse(batch)
		if err == nil {
			err = record.Each(batch, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
				if skipTo(at); len(rest) > 0 && rest[0] == uint64(at) {
					found = s.appendRetained(found, at, r)
				}
				return len(rest) > 0
			})
		}
		if err != nil {
			return nil, offsets, &core.Error{Op: "read retained messages", Name: name, Kind: core.Invalid, Err: err}
		}
		skipTo(h.Next())
	}
	return found, rest, nil
}

func (s *Server) appendRetained(found []retainedMessage, at core.Offset, r *core.Record) []retainedMessage {
	var v retained.Value
	var m *mapping.Message
	err := codec.Decode(r.Value, v.Fields)
	if err == nil {
		m, err = mapping.Unpack(v.Packet)
	}
	if err != nil {
		s.log.Error("skipped corrupt retained message", "topic", string(r.Key), "offset", at, "err", err)
		return found
	}
	m.Version = retained.Version(at)
	return append(found, retainedMessage{m, r.Stamp, v.Expires})
}
