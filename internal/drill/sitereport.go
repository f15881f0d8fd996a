package drill

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// The targets of a standby link.
const (
	lagTarget       = 2 * time.Second
	switchTarget    = 3 * time.Second
	promotionTarget = 5 * time.Second

	// achievedMin is the percentage of the requested rate below which the times do not count as meeting their targets.
	achievedMin = 95
)

// SiteLossResult is the result of RunSiteLoss.
type SiteLossResult struct {
	Options   SiteLossOptions `json:"options"`
	Achieved  int             `json:"achieved_rate"` // while the lag was measured
	Lag       Lag             `json:"lag"`
	Switch    time.Duration   `json:"switch_command_ns"`
	Promote   time.Duration   `json:"promote_command_ns"`
	Rejoin    time.Duration   `json:"rejoin_ns"` // until the former primary had caught up
	Protocols []SiteVerdict   `json:"protocols"`

	Targets    []Target `json:"targets"`
	Violations []string `json:"violations"`
	Kept       string   `json:"kept,omitempty"` // the directory with data and logs
}

// Target compares a measured time with its limit.
type Target struct {
	Name     string        `json:"name"`
	Measured time.Duration `json:"measured_ns"`
	Limit    time.Duration `json:"limit_ns"`
	Met      bool          `json:"met"`
}

// String describes the options for reports.
func (o *SiteOptions) String() string {
	return fmt.Sprintf("nodes per site: %d, round trip: %v, queues and partitions: %d, messages per second: %d",
		o.Nodes, o.RoundTrip, o.Streams, o.Rate)
}

// conclude sets Targets and Violations.
func (r *SiteLossResult) conclude() {
	var pause, recovery time.Duration
	for _, v := range r.Protocols {
		pause, recovery = max(pause, v.SwitchPause), max(recovery, v.Recovery)
		r.Violations = append(r.Violations, v.violations()...)
	}
	if r.Lag.Understated > 0 {
		r.Violations = append(r.Violations, fmt.Sprintf("the link's status understated the lag or backlog in %d of %d samples",
			r.Lag.Understated, r.Lag.Samples))
	}
	target := func(name string, measured, limit time.Duration) Target {
		return Target{name, measured, limit, measured < limit && r.fullLoad()}
	}
	r.Targets = []Target{
		target("lag, p99", r.Lag.P99, lagTarget),
		target("pause of writes in the switch", pause, switchTarget),
		target("promotion, until clients write", max(recovery, r.Promote), promotionTarget),
	}
}

func (r *SiteLossResult) fullLoad() bool { return 100*r.Achieved >= achievedMin*r.Options.Rate }

// TargetsMet reports whether every time is within its target.
func (r *SiteLossResult) TargetsMet() bool {
	return !slices.ContainsFunc(r.Targets, func(t Target) bool { return !t.Met })
}

// Print writes the result as tables.
func (r *SiteLossResult) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "PROTOCOL\tACKNOWLEDGED\tSET ASIDE\tLOST\tREPEATED\tSWITCH PAUSE\tPROMOTION")
	for _, v := range r.Protocols {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%s\t%s\n", v.Protocol, v.Acked, v.SetAside, v.LostInSwitch+v.Lost+v.LostAfterPromotion,
			v.Repeated, ms(v.SwitchPause), ms(v.Recovery))
	}
	fmt.Fprintln(t, "\nMEASUREMENT\tRESULT\tTARGET")
	for _, target := range r.Targets {
		outcome := "met"
		if target.Measured >= target.Limit {
			outcome = "MISSED"
		} else if !target.Met {
			outcome = "not verified at this rate"
		}
		fmt.Fprintf(t, "%s\t%s\tunder %v: %s\n", target.Name, ms(target.Measured), target.Limit, outcome)
	}
	fmt.Fprintf(t, "\nLoad: %d of %d messages per second.\n", r.Achieved, r.Options.Rate)
	fmt.Fprintf(t, "Lag: median %s, maximum %s. The link's status reported %s at p99.\n", ms(r.Lag.Median), ms(r.Lag.Max),
		ms(r.Lag.StatusP99))
	fmt.Fprintf(t, "Commands: switch %s, promote %s, rejoin and catch-up %s.\n\n", ms(r.Switch), ms(r.Promote), ms(r.Rejoin))
	for _, violation := range r.Violations {
		fmt.Fprintln(t, "VIOLATION:", violation)
	}
	if len(r.Violations) == 0 {
		fmt.Fprintln(t, "Every acknowledged message is accounted for, and Kafka consumers skipped none.")
	}
	if r.Kept != "" {
		fmt.Fprintln(t, "Data and logs:", r.Kept)
	}
	return t.Flush()
}
