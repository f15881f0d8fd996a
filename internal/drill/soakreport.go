package drill

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// SoakResult is the outcome of RunSoak.
type SoakResult struct {
	Seed            uint64
	Duration        time.Duration // of the load
	WithoutMajority time.Duration
	CPUWait         time.Duration // how long some process of the machine waited for a CPU during the load; 0: unknown
	Faults          int
	Modes           []SoakModeResult
	Ordinary        []OrdinaryResult
	Changes         int // of queues and bindings, whose effect was checked on another node
	StatusAnswers   int
	StatusCompared  int // answers that had to reflect a fault
	Violations      []string
	Kept            string // directory with data and logs, unless they were removed
}

// SoakModeResult is what happened to the messages and clients of one mode.
type SoakModeResult struct {
	Name string
	Verdict
	Stops []Stop
}

// judge checks the evidence of a run that ended with err.
func (s *soak) judge(err error) *SoakResult {
	r := &SoakResult{Seed: s.options.Seed, Duration: s.end, CPUWait: s.cpuWait, Faults: len(s.periods), StatusAnswers: s.auditor.answers,
		StatusCompared: s.auditor.compared, Violations: slices.Concat(s.cluster.crashes(), s.auditor.wrong)}
	if err != nil {
		r.Violations = append(r.Violations, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	if r.StatusAnswers == 0 {
		r.Violations = append(r.Violations, "no node answered a status request")
	}
	losses := majorityLosses(s.periods, s.plan.topology)
	for _, l := range losses {
		r.WithoutMajority += l.to - l.from
	}
	for i, t := range s.track {
		m, violations := s.judgeMode(&s.modes[i], t, losses)
		r.Modes = append(r.Modes, m)
		for _, v := range violations {
			r.Violations = append(r.Violations, m.Name+": "+v)
		}
	}
	s.judgeApplications(r, losses)
	return r
}

func (s *soak) judgeMode(m *soakMode, t *track, losses []interval) (r SoakModeResult, violations []string) {
	var windows []Window
	for _, p := range s.periods {
		// With a longer MaxStop, a slow machine may also take longer to apply a consumer's acknowledgment.
		windows = append(windows, Window{Fault: p.from - max(0, s.options.MaxStop-DefaultMaxStop), End: p.to + s.options.MaxStop})
	}
	r = SoakModeResult{Name: m.Name, Verdict: m.verdict(t, windows)}
	if m.MayReorder {
		r.Reordered = 0
	}
	for _, what := range m.broken("soak", &r.Verdict) {
		violations = append(violations, "messages violate the mode's guarantees: "+what)
	}
	for _, lost := range r.LostFirst {
		violations = append(violations, fmt.Sprintf("message %d of producer %d was acknowledged at %s, and is lost", lost.Seq,
			lost.Producer+1, s.moment(lost.At)))
	}
	if r.Acked == 0 {
		violations = append(violations, "no message was acknowledged")
	}
	if skipped, vanished := t.p.ledger.compareWithConsumer(); skipped+vanished > 0 {
		violations = append(violations, fmt.Sprintf("the consumer missed %d stored messages, and received %d that are not stored", skipped, vanished))
	}
	for _, c := range m.gaps(t, s.end) {
		longest := longestOutside(c.gaps, losses)
		stop := Stop{Client: c.name, Timeouts: c.timeouts, At: longest.from, Length: longest.to - longest.from,
			Limit: s.options.MaxStop + c.timeouts.total}
		if r.Stops = append(r.Stops, stop); stop.Length > stop.Limit {
			violations = append(violations, fmt.Sprintf("%s stopped for %.1fs at %s, longer than %v; faults: %v", c.name,
				stop.Length.Seconds(), s.moment(stop.At), stop.Limit, s.faultsAround(longest)))
		}
		for _, gap := range c.gaps {
			// The cluster may have recovered while the client waits for its own timeouts.
			if err := s.auditor.checkBlocked(s.start.Add(gap.from), s.start.Add(gap.to-c.timeouts.total)); err != nil {
				violations = append(violations, fmt.Sprintf("%s has been blocked since %s; %v", c.name, s.moment(gap.from), err))
			}
		}
	}
	return r, violations
}

// moment formats a time of the load so that it can be found in the schedule and in the logs.
func (s *soak) moment(at time.Duration) string {
	return fmt.Sprintf("%.1fs (%s)", at.Seconds(), s.start.Add(at).Format("15:04:05.000"))
}

// faultsAround lists the faults that were in place during a period or shortly before it.
func (s *soak) faultsAround(i interval) string {
	var faults []string
	for _, p := range s.periods {
		if p.from < i.to && p.to > i.from-soakTail {
			faults = append(faults, fmt.Sprintf("%v at %.1fs", p.soakFault, p.from.Seconds()))
		}
	}
	if len(faults) == 0 {
		return "none"
	}
	return strings.Join(faults, "; ")
}

// totalCPUWait returns how long some process has waited for a CPU since the machine started, or 0 if the kernel does not
// count that.
func totalCPUWait() time.Duration {
	pressure, _ := os.ReadFile("/proc/pressure/cpu")
	_, total, _ := strings.Cut(string(pressure), "total=")
	var microseconds int64
	_, _ = fmt.Sscan(total, &microseconds)
	return time.Duration(microseconds) * time.Microsecond
}

// Print writes the report.
func (r *SoakResult) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "Seed %d: %d faults in %v, including %v without a healthy majority.\n\n", r.Seed, r.Faults,
		r.Duration.Round(time.Second), r.WithoutMajority.Round(time.Second))
	fmt.Fprintln(t, "MODE\tACKNOWLEDGED\tUNKNOWN\tLOST\tDUPLICATED\tREORDERED\tREDELIVERED\tTORN")
	for _, m := range r.Modes {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\n", m.Name, m.Acked, m.Unknown, m.Lost, m.Duplicated, m.Reordered, m.Returned, m.Torn)
	}
	fmt.Fprintln(t, "\nMODE\tCLIENT\tLONGEST STOP\tAT\tLIMIT\tCLIENT TIMEOUTS")
	for _, m := range r.Modes {
		for _, s := range m.Stops {
			fmt.Fprintf(t, "%s\t%s\t%.1fs\t%.1fs\t%v\t%s\n", m.Name, s.Client, s.Length.Seconds(), s.At.Seconds(), s.Limit, s.Timeouts.text)
		}
	}
	fmt.Fprintln(t, "\nORDINARY CLIENT\tCOUNT\tCONNECTIONS\tLONGEST RECOVERY\tLIMIT")
	for _, c := range r.Ordinary {
		fmt.Fprintf(t, "%s\t%d\t%d\t%.1fs\t%v\n", c.Kind, c.Clients, c.Connections, c.Recovery.Seconds(), c.Limit)
	}
	fmt.Fprintf(t, "\nChanges: %d declarations, deletions and binding changes were checked on another node.\n", r.Changes)
	fmt.Fprintf(t, "Status: %d answers, of which %d had to reflect a fault.\n", r.StatusAnswers, r.StatusCompared)
	if r.CPUWait > 0 {
		fmt.Fprintf(t, "CPU pressure: processes on this machine waited for a CPU %.0f%% of the time.\n", 100*r.CPUWait.Seconds()/r.Duration.Seconds())
	}
	if r.Kept != "" {
		fmt.Fprintf(t, "Data and logs: %s\n", r.Kept)
	}
	for _, v := range r.Violations {
		fmt.Fprintln(t, "VIOLATION:", v)
	}
	if len(r.Violations) == 0 {
		fmt.Fprintf(t, "PASSED: seed %d\n", r.Seed)
	} else {
		fmt.Fprintf(t, "FAILED: seed %d (violations: %d)\n", r.Seed, len(r.Violations))
	}
	return t.Flush()
}
