package health

import (
	"fmt"
	"math"
	"time"

	"trine/internal/admin/metrics"
	"trine/internal/core"
)

// wrongClockMs is the offset from which a clock is reported. It is well above the error of the measurement, and well
// below the 30 seconds that OAuth tolerates by default.
const wrongClockMs = 5000

// wrongClocks returns the nodes whose system clock differs from the cluster time.
func wrongClocks(nodes []core.NodeInfo) (all []Cause) {
	for i := range nodes {
		n := &nodes[i]
		offset, direction := n.ClockOffset, "ahead of"
		if offset < 0 {
			offset, direction = -offset, "behind"
		}
		if offset < wrongClockMs || !n.Self && !n.Reachable() {
			continue
		}
		all = append(all, Cause{Node: n.Node, Kind: causeClock,
			Text:   fmt.Sprintf("node %d: clock is %s %s the cluster time", n.Node, offsetText(offset), direction),
			remedy: fmt.Sprintf("check the clock and the time synchronization (NTP) of node %d", n.Node)})
	}
	return all
}

// offsetText formats a positive offset, which may exceed the range of time.Duration.
func offsetText(ms core.Stamp) string {
	const year = 365 * 24 * 3_600_000
	if ms >= 2*year {
		return fmt.Sprintf("%d years", ms/year)
	}
	return Lasting((time.Duration(ms) * time.Millisecond).Round(time.Second))
}

// clockWarnings explains why retention by age is postponed, if it is.
func clockWarnings(now core.Now) []Warning {
	var text string
	left := func() string { return Lasting(duration(max(now.Clock.AcceptAt-now.Mono, 0))) }
	switch now.Doubt() {
	case core.ClockTrusted, core.ClockUnknown: // the latter ends as soon as the node reaches a majority
		return nil
	case core.ClockDisputed:
		text = "no majority of the clocks agrees; correct the clocks, and start the nodes that are down"
	case core.ClockJumped:
		text = fmt.Sprintf("the system time has changed (the cluster time is %s); correct the clocks",
			time.UnixMilli(int64(now.Wall)).UTC().Format(time.RFC3339))
		if now.Clock.AcceptAt != 0 { // an impossible date is never accepted
			text += fmt.Sprintf(", or wait %s until their time is accepted", left())
		}
	case core.ClockDowntime:
		text = fmt.Sprintf("the clocks show a downtime, a sleep or a jump; it resumes in %s, so act only if they are wrong", left())
	}
	return []Warning{{Kind: "clock_in_doubt", Text: "retention by age is postponed because " + text}}
}

func countClocks(h *metrics.Health, nodes []core.NodeInfo, now core.Now) {
	h.TimeInDoubt = one(now.InDoubt())
	for i := range nodes {
		if n := &nodes[i]; n.Self || n.Reachable() {
			addSample(&h.ClockOffsets, int(math.Round(float64(n.ClockOffset)/1000)), "node_id", fmt.Sprint(n.Node))
		}
	}
}
