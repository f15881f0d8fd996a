package monitor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
)

// The states of a queue's messages.
const (
	waiting = "waiting"
	unacked = "unacked"
	settled = "settled"
)

// rangesMost is how much of a queue is asked about at a time.
const rangesMost = 1000

// farAway is above every offset: a read from there says where the stream begins and ends.
const farAway = core.Offset(1) << 60

// inQueue is what a queue's leader says of its messages from an offset on.
type inQueue struct {
	Unsettled []core.OffsetRange `json:"unsettled"` // all below Known
	Lent      []core.OffsetRange `json:"lent"`      // those of them that consumers have
	Known     core.Offset        `json:"known"`
}

// first gives the first offset that is not settled, or from where on to ask.
func (in *inQueue) first() core.Offset {
	if len(in.Unsettled) > 0 {
		return in.Unsettled[0].From
	}
	return in.Known
}

// state says how a message is; "" where no queue lends it.
func (in *inQueue) state(o core.Offset) string {
	switch {
	case in == nil:
		return ""
	case within(in.Lent, o):
		return unacked
	case within(in.Unsettled, o):
		return waiting
	}
	return settled
}

// within reports whether an offset is in one of some ranges, which are in order.
func within(rs []core.OffsetRange, o core.Offset) bool {
	i, _ := slices.BinarySearchFunc(rs, o, func(r core.OffsetRange, o core.Offset) int {
		if r.To < o {
			return -1
		}
		return 1
	})
	return i < len(rs) && rs[i].From <= o
}

// inQueue asks a queue's leader.
func (s *Survey) inQueue(ctx context.Context, st *core.Stream, from core.Offset) (*inQueue, error) {
	if now := s.core.Streams().Lookup(st.Name); now != nil && now.ID == st.ID {
		st = now
	}
	if st.Leader == s.core.Self().Node {
		return s.ownQueue(ctx, st.ID, from)
	}
	for _, n := range s.core.Cluster().Nodes() {
		if n.Node != st.Leader || !n.Reachable() {
			continue
		}
		in, err := Decode[inQueue](s.nodes.Ask(ctx, n, http.MethodGet, fmt.Sprintf("%s?of=%s&stream=%d&from=%d", PartPath, ofQueue, st.ID, from)))
		if err != nil {
			return nil, core.Fail("inspect queue", core.Unavailable, "%v", err)
		}
		return &in, nil
	}
	return nil, &core.Error{Op: "inspect queue", Name: st.Name, Kind: core.NoLeader}
}

func (s *Survey) ownQueue(ctx context.Context, id core.StreamID, from core.Offset) (*inQueue, error) {
	v, err := front.Await(ctx, func(done func(core.Survey, error)) {
		s.core.Log().Survey(core.SurveyAsk{Stream: id, Here: true, From: from, Unsettled: rangesMost}, done)
	})
	return &inQueue{v.Unsettled, v.Lent, v.Known}, err
}

// tellQueue answers another node.
func (s *Survey) tellQueue(ctx context.Context, q url.Values) (any, error) {
	id, err := strconv.ParseUint(q.Get("stream"), 10, 64)
	if err != nil {
		return nil, wrong("stream", q.Get("stream"), "is not a stream ID")
	}
	from, err := strconv.ParseInt(q.Get("from"), 10, 64)
	if err != nil {
		return nil, wrong("from", q.Get("from"), "is not an integer")
	}
	return s.ownQueue(ctx, core.StreamID(id), core.Offset(from))
}

// checkReadable returns an error if a read of st would only time out.
func (s *Survey) checkReadable(st *core.Stream) error {
	servesHere := st.Leader == s.core.Self().Node && !st.Policy.Raft() // such a leader still serves reads without a majority
	if !servesHere && forecast.NewOutlook(s.core.Cluster().Nodes()).Service(st) == forecast.Stopped {
		return &core.Error{Op: "read", Name: st.Name, Kind: core.NoLeader, Detail: "too many replicas are offline"}
	}
	return nil
}

// read reads what a stream has from an offset on, wherever it is led.
func (s *Survey) read(ctx context.Context, st *core.Stream, from core.Offset) (core.ReadAnswer, error) {
	if err := s.checkReadable(st); err != nil {
		return core.ReadAnswer{}, err
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: from, BytesMax: readBytes}}, BytesMax: readBytes, Stable: true}
	a, err := front.Await(ctx, func(done func(core.ReadAnswer, error)) {
		s.core.Log().Read(r, func(as []core.ReadAnswer) { done(as[0], as[0].Err) })
	})
	if core.KindOf(err) == core.OutOfRange {
		err = nil
	}
	return a, err
}
