package replica

import (
	"testing"

	"trine/internal/core"
)

// slowGroup is a Raft group of three in which appends to disk 3 wait in a queue.
type slowGroup struct {
	now      core.Time
	replicas [4]Copy // by disk
	queue    []*core.Replicate
	sent     int // entries that have entered the queue
}

func (g *slowGroup) open(t *testing.T, disk core.DiskID, rec *core.Recovered) {
	members := []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}, {Node: 3, Disk: 3, InSync: true}}
	c, err := NewRaft(Config{Stream: 7, Self: disk, Gen: 1, Policy: core.Majority(3), Members: members, Doubtful: rec != nil}, rec)
	if err != nil {
		t.Fatal(err)
	}
	g.replicas[disk] = c
}

// tick advances the leader's clock, and delivers all messages except those that enter the queue.
func (g *slowGroup) tick() {
	g.now += TickEvery
	g.replicas[1].Tick(g.now)
	for moved := true; moved; {
		moved = false
		for _, c := range g.replicas[1:] {
			for rd := (Ready{}); c.Ready(&rd); moved = true {
				for _, w := range rd.Writes {
					c.Persisted(w.ID)
				}
				for _, m := range rd.Sends {
					if m.To == 3 && m.Type == core.RepAppend {
						g.queue, g.sent = append(g.queue, m), g.sent+len(m.Entries)
					} else {
						g.replicas[m.To].Step(g.now, m)
					}
				}
			}
		}
	}
}

// run lets time pass. Each second, it delivers the queue up to the first append with entries.
func (g *slowGroup) run(seconds int) {
	for range seconds {
		for range core.Second / TickEvery {
			g.tick()
		}
		for full := false; !full && len(g.queue) > 0; g.queue = g.queue[1:] {
			g.replicas[3].Step(g.now, g.queue[0])
			full = len(g.queue[0].Entries) > 0
		}
	}
}

func TestRepairOverSlowLinkSendsEntriesOnce(t *testing.T) {
	const entries = 10
	g := &slowGroup{}
	for disk := core.DiskID(1); disk <= 3; disk++ {
		g.open(t, disk, nil)
	}
	leader := g.replicas[1]
	leader.Campaign(g.now)
	g.run(3)
	for range entries {
		if err := leader.Propose(g.now, []core.Entry{{Kind: core.EntryEmpty, Data: make([]byte, 200<<10)}}); err != nil {
			t.Fatal(err)
		}
		g.run(2)
	}

	g.open(t, 3, &core.Recovered{}) // The disk has lost what it acknowledged.
	g.queue, g.sent = nil, 0
	leader.Reconnected(g.now, 3)
	g.run(entries + 3)
	if got, want := g.replicas[3].Status().Last, leader.Status().Last; got != want || g.sent != int(want) {
		t.Errorf("the follower has %d of %d entries, and was sent %d", got, want, g.sent)
	}
}
