package monitor

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/util/english"
)

// evidence is all by which it is judged why messages wait.
type evidence struct {
	*Object
	settled     float64 // acknowledged, expired or purged, a second
	redelivered float64 // a second
	consumers   []core.ConsumerInfo
	known       bool // consumers are
}

// few is the rate below which nothing changes.
const few = 0.1

// why says in a sentence or two why a queue grows, or what becomes of what waits in it; "": there is
// nothing to say.
func (e *evidence) why() string {
	if outage := e.outage(); outage != "" {
		return outage
	}
	switch {
	case e.Waiting == nil || e.Change == nil || e.In == nil:
		return ""
	case *e.Change >= few && *e.Waiting > 0:
		return fmt.Sprintf("Growing by %s/s: %s/s published, %s/s acknowledged. %s", rate(*e.Change), rate(*e.In), rate(e.settled),
			sentence(e.reason()))
	case *e.Change <= -few && *e.Waiting > 0:
		return fmt.Sprintf("Shrinking by %s/s: empty in about %s.", rate(-*e.Change), span(float64(*e.Waiting)/-*e.Change))
	case *e.Waiting > 0 && e.known:
		return sentence(e.reason())
	}
	return ""
}

// reason says why messages wait: for whom.
func (e *evidence) reason() string {
	full, active, held := 0, 0, int64(0)
	for i := range e.consumers {
		c := &e.consumers[i]
		if !c.Active {
			continue
		}
		active++
		if held += c.Lent; c.Credit == 0 {
			full++
		}
	}
	its, are := "the only consumer", "is"
	if active > 1 {
		its, are = fmt.Sprintf("all %d consumers", active), "are"
	}
	switch {
	case !e.known:
		return "consumer information is unavailable"
	case len(e.consumers) == 0:
		return "no consumers"
	case active == 0:
		return "no consumer is active; after a consumer timeout, deliveries resume when the client settles the overdue messages"
	case e.redelivered >= few && e.redelivered > (e.settled+e.redelivered)/10:
		return fmt.Sprintf("%s/s are redelivered: consumers requeue them or disconnect before acknowledging", rate(e.redelivered))
	case full == active && held == 0: // that is nothing to hold
		return its + " " + are + " not accepting deliveries"
	case full == active:
		return fmt.Sprintf("%s %s slow: %s unacknowledged, which is the prefetch limit", its, are, english.Number(held))
	case full > 0:
		return fmt.Sprintf("%d of %d consumers are slow: they have reached their prefetch limit", full, active)
	}
	return its + " " + are + " below the prefetch limit; the network or the node may be the bottleneck"
}

func sentence(s string) string { return strings.ToUpper(s[:1]) + s[1:] + "." }

// rate writes a number a second: 54, 0.3.
func rate(r float64) string {
	if r < 10 {
		return strconv.FormatFloat(math.Round(r*10)/10, 'f', -1, 64)
	}
	return english.Number(int64(math.Round(r)))
}

// span writes about how long something takes.
func span(seconds float64) string {
	for _, unit := range []struct {
		name string
		of   time.Duration
	}{{"day", 24 * time.Hour}, {"hour", time.Hour}, {"minute", time.Minute}} {
		if n := int64(math.Round(seconds / unit.of.Seconds())); n > 1 {
			return english.Number(n) + " " + unit.name + "s"
		}
	}
	return english.Number(max(1, int64(math.Ceil(seconds)))) + " s"
}
