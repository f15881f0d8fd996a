package drill

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// transacted makes the evidence of transactions with three messages each, one in each of three parts. Every
// tenth was aborted, and every seventh of the others has no known outcome and happened to be committed.
func transacted(n int) (Evidence, []transaction) {
	var e Evidence
	var ts []transaction
	for i := range n {
		t := transaction{outcome: Acked}
		switch {
		case i%10 == 0:
			t.outcome = Refused
		case i%7 == 0:
			t.outcome = Unknown
		}
		for k, part := range []string{"a", "b", "c"} {
			seq := int64(3*i+k) + 1
			t.messages = append(t.messages, message{0, seq})
			e.Sends = append(e.Sends, Send{Seq: seq, Outcome: t.outcome})
			if t.outcome != Refused {
				e.Gots = append(e.Gots, Got{Seq: seq, Part: part, Offset: int64(4*i + k), Settled: -1})
			}
		}
		ts = append(ts, t)
	}
	return e, ts
}

// TestEachWayToBreakATransactionIsNamed plants one fault after the other into a history without one.
func TestEachWayToBreakATransactionIsNamed(t *testing.T) {
	without := func(e *Evidence, seqs ...int64) {
		e.Gots = slices.DeleteFunc(e.Gots, func(g Got) bool { return slices.Contains(seqs, g.Seq) })
	}
	for _, c := range []struct {
		what  string
		plant func(*Evidence)
		want  string
	}{
		{"nothing", func(*Evidence) {}, ""},
		{"a whole committed transaction is gone", func(e *Evidence) { without(e, 4, 5, 6) }, "lost"},
		{"a part of a committed transaction is gone", func(e *Evidence) { without(e, 5) }, "lost, torn"},
		{"a part of one without an outcome is gone", func(e *Evidence) { without(e, 3*7+2) }, "torn"},
		{"one without an outcome is gone", func(e *Evidence) { without(e, 3*7+1, 3*7+2, 3*7+3) }, ""},
		{"an aborted transaction is read", func(e *Evidence) {
			e.Gots = append(e.Gots, Got{Seq: 1, Part: "a", Offset: 0}, Got{Seq: 2, Part: "b", Offset: 1},
				Got{Seq: 3, Part: "c", Offset: 2})
		}, "aborted and read"},
		{"a part of an aborted transaction is read", func(e *Evidence) {
			e.Gots = append(e.Gots, Got{Seq: 2, Part: "b", Offset: 1})
		}, "aborted and read, torn"},
		{"a message stands at two offsets", func(e *Evidence) {
			e.Gots = append(e.Gots, Got{Seq: 8, Part: "b", Offset: 4000})
		}, "duplicated"},
	} {
		e, ts := transacted(50)
		c.plant(&e)
		v := CheckLog(e)
		v.Torn = torn(ts, e.Gots)
		if got := strings.Join(modeNamed("kafka-transactions").broken("kill", &v), ", "); got != c.want {
			t.Errorf("%s: %q, should be %q", c.what, got, c.want)
		}
	}
}

// TestCommittedOffsetsAndCopiesGoTogether: whichever of both is missing is found.
func TestCommittedOffsetsAndCopiesGoTogether(t *testing.T) {
	var input []Got
	for i := range int64(20) {
		input = append(input, Got{Producer: int(i % 2), Seq: i/2 + 1, Part: []string{"x", "y"}[i%2], Offset: i / 2})
	}
	committed := map[string]int64{"x": 10, "y": 7}
	good := slices.DeleteFunc(slices.Clone(input), func(g Got) bool { return g.Offset >= committed[g.Part] })
	for _, c := range []struct {
		what                 string
		copies               []Got
		skipped, early, left int
	}{
		{"all is well", good, 0, 0, 3},
		{"offsets without their records", good[2:], 2, 0, 3},
		{"records without their offsets", input, 0, 3, 0},
		{"no copies", nil, 17, 0, 3},
	} {
		if skipped, early, left := copied(input, committed, c.copies); skipped != c.skipped || early != c.early || len(left) != c.left {
			t.Errorf("%s: %d skipped, %d early, %d left", c.what, skipped, early, len(left))
		}
	}
	v := Verdict{Transactional: Transactional{Skipped: 1, Early: 1, Hanging: 1}}
	m := modeNamed("kafka-transactions")
	if got := m.broken("kill", &v); len(got) != 3 {
		t.Errorf("broken by %q", got)
	}
	if got := m.broken("power", &v); len(got) != 3 {
		t.Errorf("after a power cut, broken by %q", got)
	}
}

// TestAnAbortIsNoErrorAndNoAcknowledgement: only a commit ends a gap.
func TestAnAbortIsNoErrorAndNoAcknowledgement(t *testing.T) {
	l := NewLedger("r")
	seq, body := l.Next(0)
	l.Aborted(0, seq)
	l.Read(body, "p", 0, false)
	e := l.Evidence()
	if v := CheckLog(e); v.Written != 1 || v.Refused != 1 || len(e.Errors) != 0 || l.LastAck() != -time.Duration(1) {
		t.Errorf("%+v, errors %v, last acknowledged %v", v, e.Errors, l.LastAck())
	}
}
