package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// ImpactSummary sums up the valid runs of one mode under a partial fault.
type ImpactSummary struct {
	PublisherGap  Spread `json:"publisher_gap"`
	ConsumerGap   Spread `json:"consumer_gap"`
	Delayed       Spread `json:"delayed"`
	Latency       Spread `json:"latency"`
	Named         Spread `json:"named"`           // of the runs in which status named the cause
	NamedBySick   Spread `json:"named_by_target"` // the same for the broken node's own status
	Recovery      Spread `json:"recovery"`        // from the repair until the cluster was healthy
	Interruptions int    `json:"interruptions_max"`
	Moves         int    `json:"leader_moves_max"`
	Stopped       int    `json:"stopped"` // runs in which publishers or consumers waited for the repair
	Cause         string `json:"cause,omitempty"`
}

// Spread is the median and the maximum of several runs.
type Spread struct {
	Median time.Duration `json:"p50_ns"`
	Max    time.Duration `json:"max_ns"`
}

func spreadOf(runs []Injection, value func(*Injection) time.Duration) (s Spread) {
	var all []time.Duration
	for i := range runs {
		all = append(all, value(&runs[i]))
	}
	s.Median, s.Max = middle(all)
	return s
}

func (s Spread) String() string {
	return fmt.Sprintf("%d / %d ms", ceilMs(s.Median), ceilMs(s.Max))
}

// summarizeImpact returns nil unless the runs are of a partial fault.
func summarizeImpact(runs []Injection) *ImpactSummary {
	if len(runs) == 0 || runs[0].Impact == nil {
		return nil
	}
	s := &ImpactSummary{
		PublisherGap: spreadOf(runs, func(in *Injection) time.Duration { return in.Impact.PublisherGap }),
		ConsumerGap:  spreadOf(runs, func(in *Injection) time.Duration { return in.Impact.ConsumerGap }),
		Delayed:      spreadOf(runs, func(in *Injection) time.Duration { return in.Impact.Delayed }),
		Latency:      spreadOf(runs, func(in *Injection) time.Duration { return in.Impact.Latency }),
		Recovery:     spreadOf(runs, func(in *Injection) time.Duration { return in.End - tailFor - in.Heal }),
	}
	var named, namedBySick []time.Duration
	for _, in := range runs {
		s.Interruptions = max(s.Interruptions, in.Impact.Interruptions)
		if !in.Impact.Publishing || !in.Impact.Consuming {
			s.Stopped++
		}
		if o := in.Observation; o != nil {
			s.Moves = max(s.Moves, o.Moves)
			if o.Named > 0 {
				named, s.Cause = append(named, o.Named), o.Cause
			}
			if o.NamedBySick > 0 {
				namedBySick = append(namedBySick, o.NamedBySick)
			}
		}
	}
	s.Named.Median, s.Named.Max = middle(named)
	s.NamedBySick.Median, s.NamedBySick.Max = middle(namedBySick)
	return s
}

const impactLegend = `These values were measured while the fault was active (median / worst run).

- Publishers: the longest time without an acknowledgment.
- Consumers: the longest time without a new message.
- Delayed: the total time during which any message took longer than 250 ms.
- Latency: the median acknowledgment latency during the last third of the fault.
- Stopped: the number of runs in which clients made no progress until the fault was repaired.
- Interruptions: the highest number of interruptions longer than 500 ms in a single run.
- Status: the time until a healthy node reported the cause.
- Recovery: the time from the repair until the cluster was healthy.
`

// impactTable returns the cells of the table of partial faults, the header first, or nil if there are none.
func impactTable(rows []Row) [][]string {
	table := [][]string{{"mode", "fault", "publishers", "consumers", "delayed", "latency", "stopped", "interruptions",
		"status", "recovery"}}
	for _, r := range rows {
		s := r.Impact
		if s == nil {
			continue
		}
		status := "-"
		if s.Cause != "" {
			status = s.Named.String()
		}
		table = append(table, []string{r.name(), r.Fault, s.PublisherGap.String(), s.ConsumerGap.String(),
			s.Delayed.String(), s.Latency.String(), fmt.Sprintf("%d of %d", s.Stopped, r.Valid),
			fmt.Sprint(s.Interruptions), status, s.Recovery.String()})
	}
	if len(table) == 1 {
		return nil
	}
	return table
}

// impactMarkdown writes the section on partial faults, if there are any.
func impactMarkdown(b *strings.Builder, rows []Row) {
	table := impactTable(rows)
	if table == nil {
		return
	}
	b.WriteString("\n## Partial faults\n\n" + impactLegend + "\n")
	for _, cells := range slices.Insert(table, 1, slices.Repeat([]string{"---"}, len(table[0]))) {
		fmt.Fprintf(b, "| %s |\n", strings.Join(cells, " | "))
	}
}
