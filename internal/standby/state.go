package standby

import (
	"encoding/json"
	"slices"
	"strings"

	"trine/internal/core"
)

// The names that this package uses in the catalog.
const (
	Prefix      = "cluster/standby/"
	StateKey    = Prefix + "state"    // a State
	InactiveKey = Prefix + "inactive" // exists while a whole cluster is in any phase but Primary
	VersionKey  = Prefix + "version"  // exists on a primary whose standby has an older cluster version than this release
	LostPrefix  = "lost/"             // of the streams that were set aside; see Loss
)

// Phase is a cluster's part in the link.
//
//	switch:   Standby ─▶ Switching ─▶ TakingOver ─▶ Primary
//	          Primary ─▶ Yielding ──▶ Standby
//	promote:  Standby ─▶ TakingOver ─▶ Primary
//	          Primary ─▶ Fenced ─(rejoin)─▶ Joining ─▶ Standby
//	fork:     Standby ─(rejoin)─▶ Joining ─▶ Standby
//
// Each transition is one conditional write of the State. A primary stops accepting writes before it reports its final
// offsets, and resumes only after the standby has recorded that it will not take over. So a switch that is interrupted
// at any point leaves at most one writable cluster.
type Phase string

// The phases.
const (
	Primary    Phase = "primary"
	Yielding   Phase = "yielding" // read-only, until the standby takes over or cancels the switch
	Fenced     Phase = "fenced"   // read-only, because the other cluster was promoted
	Joining    Phase = "joining"  // setting aside what the primary does not have
	Standby    Phase = "standby"
	Switching  Phase = "switching" // a standby that has asked the primary to yield
	TakingOver Phase = "taking-over"
)

// leads reports whether the cluster holds its term.
func (p Phase) leads() bool { return p == Primary || p == Yielding || p == TakingOver }

// follows reports whether the cluster copies from the other one.
func (p Phase) follows() bool { return p == Standby || p == Switching }

// writable reports whether the cluster's streams have, or are getting, the role RoleOwn.
func (p Phase) writable() bool { return p == Primary || p == TakingOver }

// State is the durable state of one end of the link. Every control message carries the sender's State.
type State struct {
	Phase    Phase      `json:"phase"`
	Term     int64      `json:"term"`     // increases with each takeover
	Sequence int64      `json:"sequence"` // increases with each change; it identifies an attempt to switch
	Since    core.Stamp `json:"since"`    // when the phase began

	PeerTerm     int64 `json:"peer_term,omitempty"`     // the highest term that the other cluster is known to have
	PeerSequence int64 `json:"peer_sequence,omitempty"` // the last attempt to switch that was accepted or canceled

	Ready  bool `json:"ready,omitempty"` // the initial copy is complete
	Paused bool `json:"paused,omitempty"`
	Forked bool `json:"forked,omitempty"` // a standby is Joining because the primary has lost a part of its history

	SwitchTimeoutMs int64  `json:"switch_timeout_ms,omitempty"`
	SwitchError     string `json:"switch_error,omitempty"` // why the last switch was canceled

	// These describe the last takeover.
	Switched       int64         `json:"switched,omitempty"`  // the attempt that led to Term; 0 after a promotion
	TookOver       int64         `json:"took_over,omitempty"` // the last term that the cluster began as a standby
	EpochMin       core.Epoch    `json:"epoch_min,omitempty"`
	Skip           core.Offset   `json:"skip,omitempty"`
	CopiedRevision core.Revision `json:"copied_revision,omitempty"` // of the source's catalog
	OwnRevision    core.Revision `json:"own_revision,omitempty"`    // of this catalog

	LeftJoining int64 `json:"left_joining,omitempty"` // the last term that the cluster began during a rejoin
}

// ParseState decodes the document StateKey.
func ParseState(value []byte) (s State, err error) {
	if err := json.Unmarshal(value, &s); err != nil {
		return s, core.Fail("read link state", core.Invalid, "%v", err)
	}
	return s, nil
}

func marshal(v any) []byte {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode JSON: %v", err)
	return b
}

// Init returns the changes that create one end of a link, in the phase Primary or Joining.
func Init(phase Phase, rules Rules, now core.Stamp) []core.Change {
	s := State{Phase: phase, Term: 1, Sequence: 1, Since: now}
	cs := []core.Change{{Key: StateKey, Value: marshal(s), Expect: core.NoRevision}}
	return append(cs, readOnlyChanges(Primary, phase, rules)...)
}

// readOnlyChanges returns the changes that make a whole cluster's catalog read-only when it stops being writable, and
// that maintain InactiveKey. Front ends use that key to wait for the end of a takeover.
func readOnlyChanges(from, to Phase, rules Rules) []core.Change {
	switch whole, local := rules.Whole(); {
	case whole && from != Primary && to == Primary:
		return []core.Change{{Key: InactiveKey, Copied: true}}
	case whole && from.writable() && !to.writable():
		exempt := strings.Join(append([]string{"cluster/"}, local...), "\n")
		return []core.Change{{Key: core.ReadOnlyKey, Value: []byte(exempt), Copied: true},
			{Key: InactiveKey, Value: []byte("{}"), Copied: true}}
	}
	return nil
}

// Superseded reports whether a primary in state s must stop serving clients because of the other cluster's state.
func (s State) Superseded(peer State) bool { return s.Phase.leads() && peer.Term > s.Term }

// AwaitsFence reports whether a cluster in state s has stopped being the primary, but has not yet fenced one of the
// given streams.
func (s State) AwaitsFence(rules Rules, streams []*core.Stream) bool {
	return !s.Phase.writable() && !s.Phase.follows() && slices.ContainsFunc(streams, func(stream *core.Stream) bool {
		return stream.Role == core.RoleOwn && classOf(rules, stream) != NotCopied
	})
}

// react returns the state that follows from hearing the other cluster's state. Messages can be delayed and reordered,
// so every rule depends on a term or sequence number that only increases.
func (s State) react(peer State, whole bool) State {
	switch {
	case s.Phase == Yielding && peer.Term == s.Term+1 && peer.Switched == s.PeerSequence:
		s.Phase, s.Term, s.PeerTerm, s.EpochMin, s.Ready = Standby, peer.Term, peer.Term, peer.EpochMin, whole
		if !whole { // a client may have created a selected stream after the last poll
			s.Phase = Joining
		}
	case s.Superseded(peer):
		s.Phase, s.PeerTerm, s.Ready = Fenced, peer.Term, false
	case s.Phase == Fenced || s.Phase == Joining:
		s.PeerTerm = max(s.PeerTerm, peer.Term)
	case s.Phase.follows() && peer.Term > s.Term && peer.Phase.leads(): // it was promoted while yielding
		s.Phase, s.Term, s.PeerTerm = Standby, peer.Term, peer.Term
	case peer.Term != s.Term || peer.Sequence <= s.PeerSequence:
	case peer.Phase == Switching && (s.Phase == Primary || s.Phase == Yielding):
		s.Phase, s.PeerSequence = Yielding, peer.Sequence
	case peer.Phase == Standby && s.Phase == Yielding:
		s.Phase, s.PeerSequence = Primary, peer.Sequence
	}
	return s
}

// promotedTerm returns a term above every term that the other cluster can have without being promoted.
func (s State) promotedTerm() int64 {
	if s.Phase == Yielding {
		return s.Term + 2 // the standby may have completed the switch
	}
	return max(s.Term, s.PeerTerm) + 1
}
