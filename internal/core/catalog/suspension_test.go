package catalog

import (
	"strings"
	"testing"

	"trine/internal/core"
	entered "trine/internal/core/stream"
)

func TestSuspendedProcessKeepsWhatItsConnectionsOwn(t *testing.T) {
	process, successor := core.Peer{Node: 2, Disk: 32, Incarnation: 2}, core.Peer{Node: 2, Disk: 32, Incarnation: 9}
	const suspendedAt = 5 // the index of the first of each case's commands
	suspend, rejoin, end := Suspend(process), Register(process, Registration{}), EndSuspension(2, suspendedAt)
	for name, c := range map[string]struct {
		commands [][]byte
		want     string
	}{
		"suspended":                 {[][]byte{suspend, suspend}, "suspended queue member"},
		"rejoined":                  {[][]byte{suspend, rejoin}, "alive queue member"},
		"ended":                     {[][]byte{suspend, end}, ""},
		"ended after rejoining":     {[][]byte{suspend, rejoin, end}, "alive queue member"},
		"end of an earlier one":     {[][]byte{suspend, rejoin, suspend, end}, "suspended queue member"},
		"fenced":                    {[][]byte{suspend, Fence(process)}, ""},
		"restarted":                 {[][]byte{suspend, Register(successor, Registration{})}, "alive"},
		"removed":                   {[][]byte{suspend, Remove(core.Removal{Node: 2, Force: true})}, ""},
		"silent after its farewell": {[][]byte{HandOver(process), suspend}, ""},
	} {
		owner := core.Owner{Node: 2, Incarnation: 2}
		connection := core.Owner{Node: 2, Incarnation: 2, Conn: 7}
		cat := New(7, []core.Member{{Node: 1, Disk: 16, InSync: true}})
		for i, command := range append([][]byte{
			Raise(core.Raise{To: introduced[kindSuspend]}),
			Register(core.Peer{Node: 1, Disk: 16, Incarnation: 1}, Registration{}), rejoin,
			Put(process, []core.Change{{Key: "job", Value: []byte{1}, Owner: owner}, {Key: "member", Value: []byte{1}, Owner: connection},
				{Define: &core.Definition{Name: "queue", Policy: core.Single(core.FlushLazy), At: []core.NodeID{2}, Owner: connection}}}),
		}, c.commands...) {
			err := Outcome("apply", cat.Apply(core.Index(1+i), command))
			if err == nil {
				cat, err = Decode(cat.Encode())
			}
			if err != nil {
				t.Fatalf("%s, command %d: %v", name, 1+i, err)
			}
		}
		var got []string
		_, job := cat.Document("job")
		_, member := cat.Document("member")
		for i, present := range []bool{cat.Nodes()[1].Alive, cat.Nodes()[1].Suspended, cat.ByName("queue") != nil, member, job} {
			if present {
				got = append(got, []string{"alive", "suspended", "queue", "member", "job"}[i])
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSuspensionWaitsForLeasesAndItsClusterVersion(t *testing.T) {
	process := core.Peer{Node: 1, Disk: 16, Incarnation: 1}
	fences := func(command []byte) bool {
		p, ok := Fences(&core.Entry{Kind: core.EntryCatalog, Data: entered.Enclose(core.SessionOf(2), 1, command)})
		return ok && p == process
	}
	if !fences(Suspend(process)) || fences(EndSuspension(1, 3)) {
		t.Error("Suspend must count as a fence, and EndSuspension must not")
	}
	c := New(7, []core.Member{{Node: 1, Disk: 16}})
	c.Apply(1, Raise(core.Raise{To: introduced[kindSuspend] - 1}))
	c.Apply(2, Register(process, Registration{}))
	if err := Outcome("apply", c.Apply(3, Suspend(process))); core.KindOf(err) != core.Invalid || !c.Nodes()[0].Alive {
		t.Errorf("Suspend in an older cluster: %v", err)
	}
}
