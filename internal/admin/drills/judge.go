package drills

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const readBytes = 1 << 20

// readBack counts how often each message stands in the test stream. It waits until that can be read.
func (r *run) readBack() (map[int]int, error) {
	found, at := map[int]int{}, core.Offset(0)
	var c record.Coder
	defer c.Close()
	began := uptime.Now()
	for {
		a, err := r.read(at)
		if r.ctx.Err() != nil {
			return nil, r.ctx.Err()
		}
		if err != nil {
			past := uptime.Since(began)
			if past > r.pace.back {
				return nil, fmt.Errorf("the test queue could not be read within %v: %w", r.pace.back, err)
			}
			if past > stuckFor {
				r.remind()
			}
			time.Sleep(stepFor)
			continue
		}
		for _, b := range a.Batches {
			h, err := record.Parse(b)
			if err != nil {
				return nil, err
			}
			if err := c.EachFrom(at, b, record.UnpackedMax, func(o core.Offset, m *core.Record) bool {
				if n, err := strconv.Atoi(string(m.Value)); err == nil && o >= at {
					found[n]++
				}
				return true
			}); err != nil {
				return nil, err
			}
			at = h.Next()
		}
		if at >= a.Committed {
			r.next("")
			return found, nil
		}
	}
}

func (r *run) read(at core.Offset) (core.ReadAnswer, error) {
	ctx, cancel := context.WithTimeout(r.ctx, askMax)
	defer cancel()
	ask := core.Read{Parts: []core.ReadPart{{Stream: r.stream().ID, From: at, BytesMax: readBytes}}, BytesMax: readBytes}
	return front.Await(ctx, func(done func(core.ReadAnswer, error)) {
		r.core.Log().Read(ask, func(as []core.ReadAnswer) { done(as[0], as[0].Err) })
	})
}

// judge compares what was acknowledged with what was found.
func (r *run) judge(found map[int]int, err error) {
	r.state.Lock()
	defer r.state.Unlock()
	d := &r.drill
	d.Ended, d.Next = int64(r.core.Cluster().Now().Wall), ""
	if err != nil {
		d.State, d.Why = Failed, err.Error()
		return
	}
	d.State = Done
	went := false // something was acknowledged that was sent after the fault
	for i := range r.sent {
		m := &r.sent[i]
		if m.acked && found[i] == 0 {
			d.Lost++
		}
		if found[i] > 1 {
			d.Twice++
		}
		went = went || m.acked && m.at.After(r.broken)
	}
	var why []string
	if d.Lost > 0 && !r.mayLose() {
		why = append(why, fmt.Sprintf("%d acknowledged messages were lost", d.Lost))
	}
	if d.Twice > 0 {
		why = append(why, fmt.Sprintf("%d messages were duplicated", d.Twice))
	}
	if !went && r.goesOn() {
		why = append(why, "no message was acknowledged after the fault")
	}
	d.Kept, d.Why = len(why) == 0, strings.Join(why, ", ")
}

// mayLose says whether the mode allows that acknowledged messages are lost with the node that was broken.
func (r *run) mayLose() bool {
	alone := len(r.at) == 1 && r.policy.Flush == core.FlushLazy
	return r.drill.Fault == Death && (alone || r.policy.Election == core.ElectAny || r.policy.Commit == core.CommitLeader && len(r.at) > 1)
}

// goesOn says whether the mode promises service after the fault.
func (r *run) goesOn() bool {
	need := max(1, r.policy.MinInSync)
	if r.policy.Raft() {
		need = len(r.at)/2 + 1
	}
	return r.drill.Fault == Handover || r.policy.Election != core.ElectNone && len(r.at)-1 >= need
}

// settle writes down how the drill ended, and removes the test stream unless it is evidence. It tries
// until the nodes agree: a majority may be away.
func (r *run) settle() {
	for r.end.Err() == nil && !r.settled() {
		_ = ctxtime.Sleep(r.end, time.Second)
	}
}

func (r *run) settled() bool {
	ctx, cancel := context.WithTimeout(r.end, askMax)
	defer cancel()
	r.state.Lock()
	one, gone := r.drill, r.gone
	r.state.Unlock()
	cs := []core.Change{{Key: nowKey}}
	if s := r.core.Streams().Lookup(one.Stream); s != nil && (gone || one.Lost+one.Twice == 0) {
		cs = append(cs, core.Change{Stream: s.Name, IfID: s.ID})
		one.Stream = ""
	}
	if !gone {
		cs = append(cs, core.Change{Key: doneKey + r.id, Value: encode(&one)})
		for _, old := range r.outdated(&one) {
			cs = append(cs, core.Change{Key: doneKey + old})
		}
	}
	_, err := put(ctx, r.core, cs)
	return err == nil || errors.Is(err, context.Canceled)
}

// outdated gives the ids of drills that are remembered no longer once this one is.
func (r *run) outdated(one *Drill) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var rest []Drill
	for id, old := range r.done {
		if old.Protocol == one.Protocol && old.VHost == one.VHost && old.Name == one.Name {
			ids = append(ids, id)
		} else {
			rest = append(rest, old)
		}
	}
	slices.SortFunc(rest, func(a, b Drill) int { return cmp.Compare(b.Ended, a.Ended) })
	for _, old := range rest[min(len(rest), doneMax-1):] {
		ids = append(ids, old.ID)
	}
	return ids
}
