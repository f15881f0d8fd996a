package drill

import "time"

// transaction is what its producer knows of one.
type transaction struct {
	messages []message
	outcome  Outcome // Refused: it was aborted, or its commit was never asked for

	completed time.Duration // when its last request succeeded; 0: it failed
}

// torn counts the transactions of which readers got a part. It does not matter what their producers were told.
func torn(ts []transaction, gots []Got) (n int) {
	there := make(map[message]bool, len(gots))
	for _, g := range gots {
		there[message{g.Producer, g.Seq}] = true
	}
	for _, t := range ts {
		seen := 0
		for _, m := range t.messages {
			if there[m] {
				seen++
			}
		}
		if seen > 0 && seen < len(t.messages) {
			n++
		}
	}
	return n
}

// copied compares what a group has committed with what it wrote. Each message of the input below the offset that
// was committed for its part has a copy, else it was skipped; and none above it has one, else it was early: the
// next member would write it again. left is what the group has not come to.
func copied(input []Got, committed map[string]int64, copies []Got) (skipped, early int, left map[message]bool) {
	left = map[message]bool{}
	there := make(map[message]bool, len(copies))
	for _, g := range copies {
		there[message{g.Producer, g.Seq}] = true
	}
	for _, g := range input {
		m := message{g.Producer, g.Seq}
		switch is := there[m]; {
		case g.Offset < committed[g.Part] && !is:
			skipped++
		case g.Offset >= committed[g.Part] && is:
			early++
		case !is:
			left[m] = true
		}
	}
	return skipped, early, left
}

// Transactional is what only transactions can break.
type Transactional struct {
	Torn    int `json:"torn,omitempty"`                    // transactions of which readers got a part
	Skipped int `json:"offsets_without_records,omitempty"` // messages whose offset was committed, and that have no copy
	Early   int `json:"records_without_offsets,omitempty"` // the other way round
	Hanging int `json:"hanging,omitempty"`                 // partitions whose last transaction nobody ended

	Replayed int `json:"replayed_requests,omitempty"` // no fault: requests that a node got a second time, and answered
}

func (t *Transactional) add(o Transactional) {
	t.Torn += o.Torn
	t.Skipped += o.Skipped
	t.Early += o.Early
	t.Hanging += o.Hanging
	t.Replayed += o.Replayed
}

// broken names what is wrong in any case, and what only where nothing may be lost.
func (t *Transactional) broken(mayLose bool) (what []string) {
	for _, one := range []struct {
		n    int
		what string
	}{{t.Torn, "torn"}, {t.Skipped, "consumer offsets committed without their records"},
		{t.Early, "records committed without their consumer offsets"}} {
		if one.n > 0 && !mayLose {
			what = append(what, one.what)
		}
	}
	if t.Hanging > 0 {
		what = append(what, "hanging transaction")
	}
	return what
}
