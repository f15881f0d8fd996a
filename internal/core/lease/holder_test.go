package lease

import (
	"errors"
	"testing"

	"trine/internal/core"
)

const (
	ms     = core.Millisecond
	second = core.Second
)

// voters returns the given nodes as voters. Node n has disk 10n, and the tests run on node 1.
func voters(nodes ...core.NodeID) []core.Member {
	var all []core.Member
	for _, n := range nodes {
		all = append(all, core.Member{Node: n, Disk: run(n).Disk})
	}
	return all
}

func run(n core.NodeID) core.Peer {
	return core.Peer{Node: n, Disk: core.DiskID(10 * n), Incarnation: 1}
}

func TestLeaseIsValidWhileAMajoritySupportsIt(t *testing.T) {
	const now = 10 * second
	three, five := voters(1, 2, 3), voters(1, 2, 3, 4, 5)
	for _, tt := range []struct {
		name    string
		voters  []core.Member
		answers []Answer
		until   core.Time // 0: not valid
	}{
		{"no answer", three, nil, 0},
		{"one of two peers", three, []Answer{{2, now, second}}, now + second},
		{"counted from the heartbeat", three, []Answer{{2, now - 400*ms, second}}, now + 600*ms},
		{"answer came too late", three, []Answer{{2, now - second, second}}, 0},
		{"answer from the future", three, []Answer{{2, now + 1, second}}, 0},
		{"answer without a time", three, []Answer{{2, 0, 20 * second}}, 0},
		{"reordered answers", three, []Answer{{2, now, second}, {2, now - 500*ms, second}}, now + second},
		{"shorter promise follows", three, []Answer{{2, now - second, 5 * second}, {2, now, second}}, now + 4*second},
		{"answer of a non-voter", three, []Answer{{4, now, second}}, 0},
		{"one of four peers", five, []Answer{{2, now, second}}, 0},
		{"shortest promise of the majority", five, []Answer{{2, now, 5 * second}, {3, now, 2 * second}}, now + 2*second},
		{"non-voter with one voter", voters(2, 3, 4), []Answer{{2, now, second}}, 0},
		{"non-voter with two voters", voters(2, 3, 4), []Answer{{2, now, second}, {4, now, second}}, now + second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := NewHolder(10)
			for _, a := range tt.answers {
				h.Renew(now, tt.voters, a)
			}
			if got := h.Valid(now, tt.voters); got != (tt.until != 0) {
				t.Fatalf("Valid = %v", got)
			}
			if tt.until != 0 && (!h.Valid(tt.until-1, tt.voters) || h.Valid(tt.until, tt.voters)) {
				t.Errorf("the lease does not expire at %v", tt.until)
			}
		})
	}
}

func TestLeaseEndsEarly(t *testing.T) {
	for name, end := range map[string]func(*Holder){
		"connection ended": func(h *Holder) { h.Drop(2) },
		"released":         (*Holder).Release,
	} {
		h, v := NewHolder(10), voters(1, 2, 3)
		if h.Expired(second, v) {
			t.Errorf("%s: expired before the first lease", name)
		}
		h.Renew(second, v, Answer{2, second, second})
		if end(&h); !h.Expired(second, v) {
			t.Errorf("%s: the lease has not expired", name)
		}
	}
}

func TestSoleVoterNeedsNoAnswers(t *testing.T) {
	h := NewHolder(10)
	if !h.Valid(second, voters(1)) || !h.Current(second, voters(1)) || h.Valid(second, voters(2)) || h.Current(second, voters(2)) {
		t.Error("only the sole voter itself must have a lease without answers")
	}
}

func TestEachLeaseNeedsItsOwnSynchronization(t *testing.T) {
	h, v := NewHolder(10), voters(1, 2, 3)
	renew := func(now core.Time) bool { return h.Renew(now, v, Answer{2, now, second}) }
	if !renew(second) || renew(1500*ms) {
		t.Fatal("only the first answer must begin a lease")
	}
	first, _ := h.BeginSync()
	if _, again := h.BeginSync(); again {
		t.Error("a second synchronization began during the first")
	}
	if !renew(5 * second) {
		t.Fatal("an answer after the expiry began no lease")
	}
	next, _ := h.BeginSync()
	if h.EndSync(first, nil) || h.EndSync(next, errors.New("no leader")) || h.Current(5*second, v) {
		t.Error("an outdated or failed synchronization counts")
	}
	next, needed := h.BeginSync()
	if !needed || !h.EndSync(next, nil) || !h.Current(5*second, v) || h.Current(6*second, v) {
		t.Error("after a retry, the lease must be current until it expires")
	}
}

func TestValidDoesNotAllocate(t *testing.T) {
	h, v := NewHolder(10), voters(1, 2, 3)
	h.Renew(second, v, Answer{2, second, second})
	if n := testing.AllocsPerRun(10, func() { h.Valid(second, v) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestNoSynchronizationIsNeededForALeaseThatHasHadOne(t *testing.T) {
	h := NewHolder(10)
	h.Renew(second, voters(1, 2, 3), Answer{2, second, second})
	number, needed := h.BeginSync()
	if !needed || !h.EndSync(number, nil) {
		t.Fatal("the first lease was not synchronized")
	}
	if _, needed := h.BeginSync(); needed {
		t.Error("the lease needs a second synchronization")
	}
}
