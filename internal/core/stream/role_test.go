package stream

import (
	"testing"

	"trine/internal/core"
)

// roleLog is a log without records, of which only the memory is kept.
type roleLog struct {
	*Memory
	index core.Index
	end   core.Offset
}

func (l *roleLog) append(entries []core.Entry) {
	for _, e := range entries {
		l.index++
		e.Index, e.Epoch, e.Base = l.index, 1, l.end
		l.Append(&e)
		l.end = e.Next()
	}
}

func (l *roleLog) missing(s *core.Stream) []core.Entry {
	roles := l.Roles()
	return roles.Missing(s, l.end, 1000)
}

// A stream was taken over and fenced while it had no leader. Any prefix of its next leader's entries may survive.
func TestMissingEntriesCanBeResumedAnywhere(t *testing.T) {
	const skip = 5_000_000_000
	s := &core.Stream{Definition: core.Definition{Role: core.RoleFenced}, Created: 2, InitialRole: core.RoleFollowing,
		Revision: 9, RoleRevision: 9, Takeover: &core.Takeover{RoleChange: core.RoleChange{EpochMin: 40, Skip: skip}, Revision: 5}}
	for survivors := range 6 {
		l := &roleLog{Memory: NewMemory(), end: 100}
		l.append(l.missing(s)[:survivors])
		var err error
		if l.Memory, err = DecodeMemory(l.Clone().Encode()); err != nil {
			t.Fatal(err)
		}
		l.append(l.missing(s))
		roles := l.Roles()
		if l.index != 5 || l.end != 100+skip || roles.Role != core.RoleFenced || roles.Takeover.At != 100 || len(l.missing(s)) > 0 {
			t.Errorf("after %d entries: index %d, end %d, %+v", survivors, l.index, l.end, roles)
		}
	}
}

func TestLogOutranksOnlyAnOutdatedCatalog(t *testing.T) {
	l := &roleLog{Memory: NewMemory()}
	l.append([]core.Entry{RoleEntry{Role: core.RoleFenced, Revision: 9}.Entry()})
	outdated := &core.Stream{Created: 2, Revision: 8, RoleRevision: 2}
	if entries := l.missing(outdated); len(entries) > 0 {
		t.Errorf("an outdated catalog lifts the fence with %+v", entries)
	}
	recovered := &core.Stream{Created: 2, Revision: 1 << 20, RoleRevision: 2}
	l.append(l.missing(recovered))
	if roles := l.Roles(); roles.Role != core.RoleOwn || roles.MissesRole(recovered) {
		t.Errorf("after a recovery that lost the fence: %+v", roles)
	}
}

func TestSourceEpochIsThatOfTheLastBatch(t *testing.T) {
	l := &roleLog{Memory: NewMemory()}
	announce := func(epoch core.Epoch) core.Entry {
		return RoleEntry{Role: core.RoleFollowing, Revision: 2, SourceEpoch: epoch}.Entry()
	}
	l.append([]core.Entry{announce(3), {Kind: core.EntryBatch, Count: 1}, announce(4)}) // the next batch was lost
	if got := l.Roles().SourceEpoch; got != 3 {
		t.Errorf("source epoch %d, want 3", got)
	}
}
