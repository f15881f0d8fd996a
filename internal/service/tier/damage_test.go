package tier

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func (w *world) damagedKeys() (keys []string) {
	for _, d := range w.service.Status().Damage {
		keys = append(keys, d.Key)
	}
	slices.Sort(keys)
	return keys
}

// reported returns the numbers of lost and of unreadable objects in the status, and of objects in the metadata.
func (w *world) reported() [3]int {
	s := w.service.Status()
	return [3]int{len(s.Damage), len(s.Unreadable), len(w.record().objects)}
}

func (w *world) record() (r damageRecord) {
	equal(w, "decoding of the record", wire.Decode(w.docs[damageKey].Value, r.fields) == nil, true)
	return r
}

// setRecord replaces the record, as another node would.
func (w *world) setRecord(objects ...damaged) {
	w.setDocument(damageKey, wire.Append(nil, (&damageRecord{objects: objects}).fields))
}

func TestLostObjectIsReportedUntilItIsRestored(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release()
	l.follower = true
	data := w.objects[l.key(1)]
	data[0]++
	equal(t, "unavailable", IsUnavailable(l.consume(8, 1).Err), true)
	equal(t, "batches in the intact block", len(l.consume(12, 1).Batches), 1)
	damage := w.service.Status().Damage
	equal(t, "damage", damage, []Damage{{Stream: l.ID, First: 8, Last: 15, Key: l.key(1), Reason: damage[0].Reason}})
	contains(t, "reason", damage[0].Reason, "object is corrupt")
	w.until(15 * sec)
	w.expectTimes("Put "+damageKey, 1)
	w.expectTimes("GET .log@0", 0, 10)
	equal(t, "log entries", []int{w.logged("is damaged"), w.logged("cannot be read")}, []int{1, 0})

	w.fail("GET marker")
	w.restart()
	equal(t, "damage while the bucket may be the wrong one", w.service.Status().Damage, nil)
	w.expectTimes("GET .log@0", 0, 10)
	equal(t, "recorded reason", w.record().objects[0].reason, damage[0].Reason)
	w.heal()
	w.until(30 * sec)
	equal(t, "damage after a restart", w.service.Status().Damage, damage)
	data[0]--
	w.until(35 * sec)
	equal(t, "reported", w.reported(), [3]int{0, 0, 1})
	w.until(50 * sec)
	w.expectTimes("Put "+damageKey, 1, 36)
	equal(t, "documents", len(w.docs), 1)
	equal(t, "resolved objects", len(w.service.damage.resolved), 0)
}

func TestRefusedObjectIsReportedOnceTheFailureLasts(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(1).release()
	w.fail("GET .log")
	w.until(sec)
	l.consume(0, 1)
	w.until(3 * sec)
	l.consume(0, 1)
	equal(t, "reported", w.reported(), [3]int{})
	w.until(5 * sec)
	equal(t, "reported", w.reported(), [3]int{0, 1, 1})
	w.until(15 * sec)
	w.expectTimes("GET marker", 0, 4, 14)
	equal(t, "log entries", []int{w.logged("is damaged"), w.logged("cannot be read")}, []int{0, 1})

	w.heal()
	data := w.objects[l.key(0)]
	delete(w.objects, l.key(0))
	l.consume(0, 1)
	equal(t, "reported once it is lost", w.reported(), [3]int{1, 0, 1})
	w.fail("GET .log")
	w.until(17 * sec)
	l.consume(0, 1)
	equal(t, "reported after a failure that may be an outage", w.reported(), [3]int{1, 0, 1})
	l.follower = true
	w.until(24 * sec)
	equal(t, "reported after a failure just after the marker was read", w.reported(), [3]int{0, 1, 1})
	equal(t, "log entries", []int{w.logged("is damaged"), w.logged("cannot be read")}, []int{1, 2})

	w.heal()
	w.objects[l.key(0)] = data
	w.until(26 * sec)
	l.expectReadable()
	w.until(27 * sec)
	equal(t, "reported once it is readable", w.reported(), [3]int{})
}

func TestBriefFailuresAndOutagesAreNotDamage(t *testing.T) {
	for name, fault := range map[string]func(*world){
		"one failure": func(w *world) { w.onNth(1, "GET .log", refuse) },
		"until just after a check": func(w *world) {
			w.on("GET .log", func() error { return map[bool]error{true: errRefused}[w.elapsed() < 12*sec] })
		},
		"outage": func(w *world) { w.fail("GET") },
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(uploading()).history(1).release()
			w.until(9 * sec)
			fault(w)
			l.consume(0, 1)
			w.until(19 * sec)
			l.consume(0, 1)
			equal(t, "checks of the marker", w.count("GET marker") <= 3, true)
			w.heal()
			w.until(40 * sec)
			w.expectTimes("Put")
			equal(t, "log entries", w.logged("object in tiered storage"), 0)
		})
	}
}

func TestFailedDownloadsAreRepeatedOneAtATime(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release()
	w.fail("GET .log")
	l.consume(0, 1)
	l.consume(8, 1)
	w.slow("GET .log", 12*sec)
	w.until(40 * sec)
	w.expectTimes("GET .log", 0, 0, 3, 15, 33)
	w.expectTimes("GET marker", 0, 3, 13, 23, 33)
}

func TestDamageIsForgottenOnceTheObjectIsNotNeeded(t *testing.T) {
	replace := func(l *fakeLog, change func(*core.Manifest)) {
		m := *l.manifest
		m.Objects = slices.Clone(m.Objects)
		change(&m)
		l.manifest = &m
	}
	for name, c := range map[string]struct {
		change          func(*fakeLog)
		leader, another bool // whether the leader and another node forget it
	}{
		"no change":            {func(*fakeLog) {}, false, false},
		"partly expired":       {func(l *fakeLog) { l.trim(15) }, false, false},
		"expired":              {func(l *fakeLog) { l.history(1).trim(16) }, true, true},
		"moved into an index":  {func(l *fakeLog) { l.index(2) }, false, false},
		"stream deleted":       {func(l *fakeLog) { l.w.logs = nil }, true, true},
		"manifest lost":        {func(l *fakeLog) { l.manifest, l.data = nil, nil }, true, true},
		"upload undone":        {func(l *fakeLog) { replace(l, func(m *core.Manifest) { m.Objects, m.End = m.Objects[:1], 8 }) }, true, true},
		"another directory":    {func(l *fakeLog) { replace(l, func(m *core.Manifest) { m.Directory += "2" }) }, true, false},
		"another object":       {func(l *fakeLog) { replace(l, func(m *core.Manifest) { m.Objects[1].ID++ }) }, true, false},
		"start is unknown":     {func(l *fakeLog) { l.w.fail("Find") }, false, false},
		"end is unknown":       {func(l *fakeLog) { l.w.onNth(2, "Find", refuse) }, false, false},
		"start failed briefly": {func(l *fakeLog) { l.manifest, l.data = nil, nil; l.w.onNth(1, "Find", refuse) }, true, false},
	} {
		for follower, forgotten := range map[bool]bool{false: c.leader, true: c.another} {
			w := start(t, Options{})
			l := w.addLog(uploading()).history(2).release()
			l.follower = follower
			delete(w.objects, l.key(1))
			l.consume(8, 1)
			w.until(9 * sec)
			c.change(l)
			w.until(11 * sec)
			if got := w.reported(); got != [3]int{} && forgotten || got != [3]int{1, 0, 1} && !forgotten {
				t.Errorf("%s, follower %v: reported %v", name, follower, got)
			}
		}
	}
}

func TestLostIndexIsForgottenOnceAnotherReplacesIt(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(2).release()
	before := l.manifest
	delete(w.objects, l.index(2))
	l.consume(0, 1)
	w.until(11 * sec)
	equal(t, "reported", w.reported(), [3]int{1, 0, 1})
	l.manifest = before
	l.index(2)
	w.until(21 * sec)
	equal(t, "reported", w.reported(), [3]int{})
}

func TestAnotherNodesSuccessEndsOnlyWhatThisNodeHasNotSeenItself(t *testing.T) {
	for name, c := range map[string]struct {
		lost, read bool
		want       [3]int
	}{
		"lost":                    {true, true, [3]int{}},
		"refused to another node": {false, false, [3]int{}},
		"refused to this node":    {false, true, [3]int{0, 1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, Options{})
			l := w.addLog(uploading()).history(1).release()
			w.setRecord(damaged{at: *l.at(0), lost: c.lost})
			w.until(sec)
			got := w.reported()
			equal(t, "adopted objects", got[0]+got[1], 1)
			if w.fail("GET .log"); c.read {
				l.consume(0, 1)
			}
			w.setRecord()
			w.until(5 * sec)
			equal(t, "reported", w.reported(), c.want)
		})
	}
}

func TestNodesMergeTheirFindings(t *testing.T) {
	w := start(t, Options{})
	l := w.addLog(uploading()).history(3).release()
	data := w.objects[l.key(0)]
	for i := range 3 {
		delete(w.objects, l.key(i))
	}
	l.consume(0, 1)
	l.consume(8, 1)
	both := []damaged{{at: *l.at(0), lost: true}, {at: *l.at(2), lost: true}}
	w.setRecord(both...)
	w.until(2 * sec)
	equal(t, "reported", w.reported(), [3]int{3, 0, 3})

	// A resolved object stays resolved, although the record changes before this node can remove it.
	w.objects[l.key(0)] = data
	l.consume(0, 1)
	w.setRecord(both...)
	w.onNth(1, "Put", func() error { w.latency = 2500 * core.Millisecond; return errRefused })
	w.until(5 * sec)
	equal(t, "damage", w.damagedKeys(), []string{l.key(2)})
	w.until(7 * sec)
	w.expectTimes("Put", 1, 3, 6)
	equal(t, "reported", w.reported(), [3]int{1, 0, 1})

	w.setRecord(both...) // another node finds it lost again
	equal(t, "reported", w.reported(), [3]int{2, 0, 2})
}

func TestMalformedRecordIsIgnored(t *testing.T) {
	w := start(t, Options{})
	w.setRecord(damaged{at: *pieces(1)[0], lost: true})
	w.setDocument(damageKey, append(w.docs[damageKey].Value, 0xff))
	equal(t, "damage", w.damagedKeys(), nil)
}

func TestDamageListsAreBounded(t *testing.T) {
	w := start(t, Options{})
	at := pieces(2*damageMax + 1)
	for _, at := range at[:damageMax+1] {
		w.service.noteResult(at, nil, ErrMissing)
	}
	equal(t, "reported", w.reported(), [3]int{damageMax, 0, 0})
	w.setRecord(damaged{at: *at[2*damageMax], lost: true})
	w.until(sec)
	equal(t, "reported", w.reported(), [3]int{damageMax, 0, damageMax})
	w.service.updateDamage(at[0], nil, errRefused, true)
	equal(t, "reported after an entry of the full list has changed", w.reported(), [3]int{damageMax - 1, 1, damageMax})
}
