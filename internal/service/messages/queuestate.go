package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// The states of a queue's messages.
const (
	waiting = "waiting"
	unacked = "unacked"
	settled = "settled"
)

// QueueState is what a replica of a queue knows about its messages from some offset on. Nodes of different releases
// exchange its JSON form.
type QueueState struct {
	Unsettled []core.OffsetRange `json:"unsettled,omitempty"` // all below Known
	Lent      []core.OffsetRange `json:"lent,omitempty"`      // those of them that consumers have
	Known     core.Offset        `json:"known"`
	// PurgedBelow is the end of the queue at its last purge. The settled messages below it are never shown.
	PurgedBelow core.Offset `json:"purged_below,omitempty"`

	Forwards core.Forwards    `json:"forwards,omitzero"`
	TTLRules []core.TTLRule   `json:"ttl_rules,omitempty"`
	Pairs    [][2]core.Offset `json:"ranges,omitempty"` // replaces Unsettled in the responses for backups
}

// First returns the first offset that is not known to be settled.
func (q *QueueState) First() core.Offset {
	if len(q.Unsettled) > 0 {
		return q.Unsettled[0].From
	}
	return q.Known
}

// Settled reports whether a message is known to be settled. q is nil for a stream that is not a queue.
func (q *QueueState) Settled(o core.Offset) bool {
	return q != nil && o < q.Known && !core.InRanges(q.Unsettled, o)
}

// state returns the state of a message, or "" if q is nil.
func (q *QueueState) state(o core.Offset) string {
	switch {
	case q == nil:
		return ""
	case core.InRanges(q.Lent, o):
		return unacked
	case q.Settled(o):
		return settled
	}
	return waiting
}

// QueueQuery asks nodes for the QueueState of their replicas, and answers that question on this node.
type QueueQuery struct {
	Core      front.Core
	Nodes     *auth.Nodes
	Route     string // at which nodes call Answer; it ends with ? or &
	RangesMax int    // in one QueueState
	Backup    bool   // Answer uses the format for backups
}

// Ask returns the state of a queue on one node, which may be this one.
func (q *QueueQuery) Ask(ctx context.Context, n core.NodeInfo, id core.StreamID, from core.Offset) (*QueueState, error) {
	if n.Self {
		return q.local(ctx, id, from)
	}
	body, err := q.Nodes.Ask(ctx, n, http.MethodGet, fmt.Sprintf("%sstream=%d&from=%d", q.Route, id, from))
	if err != nil {
		return nil, core.Fail("inspect queue", core.Unavailable, "%v", err)
	}
	var state QueueState
	if err := json.Unmarshal(body, &state); err != nil {
		return nil, core.Fail("inspect queue", core.Unavailable, "unexpected response from node %d: %v", n.Node, err)
	}
	for _, pair := range state.Pairs {
		state.Unsettled = append(state.Unsettled, core.OffsetRange{From: pair[0], To: pair[1]})
	}
	return &state, nil
}

func (q *QueueQuery) local(ctx context.Context, id core.StreamID, from core.Offset) (*QueueState, error) {
	v, err := front.Await(ctx, func(done func(core.Survey, error)) {
		q.Core.Log().Survey(core.SurveyAsk{Stream: id, Here: true, From: from, Unsettled: q.RangesMax}, done)
	})
	return &QueueState{Unsettled: v.Unsettled, Lent: v.Lent, Known: v.Known, PurgedBelow: v.PurgedBelow,
		Forwards: v.Forwards, TTLRules: v.TTLRules}, err
}

// Answer returns the response to another node's Ask.
func (q *QueueQuery) Answer(ctx context.Context, params url.Values) (*QueueState, error) {
	id, err := strconv.ParseUint(params.Get("stream"), 10, 64)
	if err != nil {
		return nil, httpjson.InvalidParameter("stream", params.Get("stream"), "is not a stream ID")
	}
	from, err := strconv.ParseInt(params.Get("from"), 10, 64)
	if err != nil {
		return nil, httpjson.InvalidParameter("from", params.Get("from"), "is not an integer")
	}
	state, err := q.local(ctx, core.StreamID(id), core.Offset(from))
	if !q.Backup {
		return &QueueState{Unsettled: state.Unsettled, Lent: state.Lent, Known: state.Known, PurgedBelow: state.PurgedBelow}, err
	}
	response := &QueueState{Known: state.Known, Forwards: state.Forwards, TTLRules: state.TTLRules}
	for _, r := range state.Unsettled {
		response.Pairs = append(response.Pairs, [2]core.Offset{r.From, r.To})
	}
	return response, err
}
