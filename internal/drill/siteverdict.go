package drill

import (
	"fmt"
	"slices"
	"time"
)

// SiteVerdict accounts for the acknowledged messages of one protocol.
type SiteVerdict struct {
	Protocol string `json:"protocol"`
	Acked    int    `json:"acknowledged"`
	SetAside int    `json:"set_aside"` // missing on the new primary, and exported from the former one
	Repeated int    `json:"repeated"`  // stored or delivered more than once

	SwitchPause time.Duration `json:"switch_pause_ns"` // the longest time without an acknowledgment in any stream
	Recovery    time.Duration `json:"recovery_ns"`     // from the promote command until every stream has acknowledged a message

	// Each of these is a violation.
	LostInSwitch       int `json:"lost_in_switch"`
	Lost               int `json:"lost"` // neither on the new primary nor set aside
	LostAfterPromotion int `json:"lost_after_promotion"`
	Unreported         int `json:"unreported"` // set aside, although the promotion report ruled that out
	Skipped            int `json:"skipped"`    // on the new primary, but never delivered to their consumer group
	Misplaced          int `json:"misplaced"`  // partitions in which a consumer did not begin at a committed offset
	Duplicated         int `json:"duplicated"` // stored twice, although their producer uses deduplication

	LostFirst []Send         `json:"lost_first,omitempty"`
	Errors    map[string]int `json:"client_errors"`
}

// siteTimeline has the times of a drill's events, on the ledgers' clock.
type siteTimeline struct {
	switching, switched time.Duration // the command began, and returned
	resumed             time.Duration // every stream had acknowledged a message after the switch
	killed              time.Duration // all processes had exited
	promoting, promoted time.Duration
}

// promotionReport is the part of a promotion's report that the drill verifies.
type promotionReport struct {
	copiedBefore time.Duration    // nothing that was acknowledged earlier is missing
	ends         map[string]int64 // by object; nothing below is missing
}

// lostMessage is a message that a rejoin has set aside.
type lostMessage struct {
	object string
	offset int64
}

func (r *promotionReport) covers(m Send, lost lostMessage) bool {
	end, listed := r.ends[lost.object]
	return listed && lost.offset >= end && m.At >= r.copiedBefore
}

// siteEvidence is what a drill has collected about one protocol.
type siteEvidence struct {
	sends       []Send
	afterSwitch map[message]bool // read from the primary after the switch
	final       map[message]bool // read from the primary at the end
	delivered   map[message]bool // to consumer groups; nil if the protocol has none in this drill
	setAside    map[message]lostMessage
}

// ackedByPromoted reports whether the promoted site must have acknowledged m, rather than the killed one.
func (t *siteTimeline) ackedByPromoted(m Send) bool { return m.sent > t.killed || m.At > t.promoted }

func (e *siteEvidence) judge(t *siteTimeline, report *promotionReport) SiteVerdict {
	var v SiteVerdict
	for _, m := range e.sends {
		if m.Outcome != Acked {
			continue
		}
		v.Acked++
		id := message{m.Producer, m.Seq}
		lost, setAside := e.setAside[id]
		var violation *int
		switch {
		case m.At < t.resumed && !e.afterSwitch[id]:
			violation = &v.LostInSwitch
		case e.final[id]:
			if e.delivered != nil && !e.delivered[id] {
				violation = &v.Skipped
			}
		case t.ackedByPromoted(m):
			violation = &v.LostAfterPromotion
		case !setAside:
			violation = &v.Lost
		default:
			if v.SetAside++; !report.covers(m, lost) {
				violation = &v.Unreported
			}
		}
		if violation != nil {
			if *violation++; len(v.LostFirst) < lostShown {
				v.LostFirst = append(v.LostFirst, m)
			}
		}
	}
	v.SwitchPause, v.Recovery = e.pauses(t)
	return v
}

// pauses returns the SwitchPause and the Recovery of the slowest streams.
func (e *siteEvidence) pauses(t *siteTimeline) (switchPause, recovery time.Duration) {
	acks, recovered := map[string][]time.Duration{}, map[string]time.Duration{}
	for _, m := range e.sends {
		if m.Outcome != Acked {
			continue
		}
		acks[m.part] = append(acks[m.part], m.At)
		if first, found := recovered[m.part]; t.ackedByPromoted(m) && (!found || m.At < first) {
			recovered[m.part] = m.At
		}
	}
	for part, times := range acks {
		slices.Sort(times)
		switchPause = max(switchPause, measure(times, nil, Window{Quiet: t.switching, Fault: t.switching, End: t.resumed}).Gap)
		recovery = max(recovery, recovered[part]-t.promoting)
	}
	return switchPause, recovery
}

// violations describes the guarantees that did not hold.
func (v *SiteVerdict) violations() (all []string) {
	for _, check := range []struct {
		count int
		text  string
	}{
		{v.LostInSwitch, "acknowledged messages lost in the switch"},
		{v.Lost, "acknowledged messages that are neither on the new primary nor set aside"},
		{v.LostAfterPromotion, "messages that were acknowledged after the promotion and lost"},
		{v.Unreported, "lost messages that the promotion report does not cover"},
		{v.Skipped, "messages that a consumer group skipped"},
		{v.Misplaced, "partitions in which a consumer group did not continue at its committed offset"},
		{v.Duplicated, "messages of a deduplicating producer that were stored twice"},
	} {
		if check.count > 0 {
			all = append(all, fmt.Sprintf("%s: %s: %d", v.Protocol, check.text, check.count))
		}
	}
	return all
}
