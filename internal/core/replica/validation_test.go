package replica

import (
	"testing"

	"trine/internal/core"
)

func TestMalformedMessagesAreRecognized(t *testing.T) {
	type message = core.Replicate
	for kind, defects := range map[core.ReplicateType]map[string]func(*message){
		core.RepAppendAnswer: {
			"negative index":     func(m *message) { m.Index = -1 },
			"negative commit":    func(m *message) { m.Commit = -1 },
			"negative hint":      func(m *message) { m.Hint = -1 },
			"negative epoch":     func(m *message) { m.Epoch = -1 },
			"negative log epoch": func(m *message) { m.LogEpoch = -1 },
			"no sender":          func(m *message) { m.From = 0 },
		},
		core.RepAppend: {
			"gap":             func(m *message) { m.Entries[1].Index++ },
			"falling epoch":   func(m *message) { m.Epoch, m.Entries[0].Epoch = 1, 1 },
			"future epoch":    func(m *message) { m.Entries[1].Epoch = 1 },
			"negative offset": func(m *message) { m.Entries[1].Base = -1 },
			"negative count":  func(m *message) { m.Entries[1].Count = -1 },
		},
		core.RepCheckpoint: {
			"no checkpoint":   func(m *message) { m.Checkpoint = nil },
			"negative index":  func(m *message) { m.Checkpoint.Index = -1 },
			"negative epoch":  func(m *message) { m.Checkpoint.Epoch = -1 },
			"future epoch":    func(m *message) { m.Checkpoint.Epoch = 1 },
			"negative offset": func(m *message) { m.Checkpoint.Next = -1 },
		},
	} {
		for name, corrupt := range defects {
			m := &message{Type: kind, From: 2, Entries: []core.Entry{{Index: 1}, {Index: 2}}, Checkpoint: &core.Checkpoint{}}
			if !sound(m) {
				t.Fatalf("type %d: rejected a message with the lowest valid values", kind)
			}
			if corrupt(m); sound(m) {
				t.Errorf("type %d, %s: accepted", kind, name)
			}
		}
	}
}

func TestGroupRecognizesMessagesThatWouldCrashRaft(t *testing.T) {
	s, leader := newElectedScript(t, Config{}) // Its log has the epochs 1, 1, 3.
	s.ack(3)
	s.propose(1)
	s.expectCommitted(3)
	_, follower := newGroupScript(t, Config{}, nil)
	for _, tt := range []struct {
		name  string
		g     *group
		epoch core.Epoch
		m     core.Replicate
		want  bool
	}{
		{"no epoch", follower, 0, core.Replicate{Type: core.RepHeartbeat}, false},
		{"first epoch", follower, 1, core.Replicate{Type: core.RepHeartbeat}, true},
		{"last epoch", follower, epochMax, core.Replicate{Type: core.RepHeartbeat}, true},
		{"epoch near overflow", follower, epochMax + 1, core.Replicate{Type: core.RepHeartbeat}, false},
		{"malformed", follower, 1, core.Replicate{Type: core.RepHeartbeat, Commit: -1}, false},
		{"answer to a former leader", follower, 3, core.Replicate{Type: core.RepAppendAnswer, Index: 5}, true},
		{"answer to the last entry", leader, 3, core.Replicate{Type: core.RepAppendAnswer, Index: 4}, true},
		{"answer beyond the log", leader, 3, core.Replicate{Type: core.RepAppendAnswer, Index: 5}, false},
		{"replaces an uncommitted entry", leader, 4, appendAfter(0, 1, 1, 3, 4), true},
		{"replaces a committed entry", leader, 4, appendAfter(0, 1, 1, 4), false},
	} {
		if tt.m.From, tt.m.Epoch = 2, tt.epoch; tt.g.sound(&tt.m) != tt.want {
			t.Errorf("%s: accepted = %v, want %v", tt.name, !tt.want, tt.want)
		}
	}
}
