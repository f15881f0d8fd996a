package drill

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Row sums up the runs of one mode under one fault.
type Row struct {
	Broker  string         `json:"broker,omitempty"` // "": Trine
	Mode    string         `json:"mode"`
	Fault   string         `json:"fault"`
	Layouts []string       `json:"layouts"`
	Rate    int            `json:"rate"` // of this mode, in messages per second
	Runs    int            `json:"runs"`
	Valid   int            `json:"valid"`
	Gap     time.Duration  `json:"gap_p50_ns"` // of the runs' longest gaps
	GapMax  time.Duration  `json:"gap_max_ns"`
	Back    time.Duration  `json:"back_p50_ns"` // of the longest after the repair
	Noise   time.Duration  `json:"noise_p50_ns"`
	Worst   time.Duration  `json:"noise_max_ns"`
	Failed  int            `json:"client_errors"` // from faults to the ends of their windows
	Waited  []Waited       `json:"waited,omitempty"`
	Impact  *ImpactSummary `json:"impact,omitempty"` // of a partial fault
	Goal    string         `json:"goal"`
	Verdict
	Errors map[string]int `json:"errors"`
	Broken []string       `json:"broken"`
	Why    []string       `json:"why_not_valid"`
	Kept   []string       `json:"kept"`
}

// Waited is how long acknowledged messages were on their way to a consumer that reads during
// the load: the longest of each run.
type Waited struct {
	Reader string        `json:"reader"`
	Median time.Duration `json:"p50_ns"`
	Most   time.Duration `json:"max_ns"`
}

// Rows sums up, in the order of modes, faults and brokers. Numbers add up over all runs, gaps
// over those that count.
func Rows(rs []Result) []Row {
	var rows []Row
	brokers := []string{""}
	for _, r := range rs {
		if !slices.Contains(brokers, r.Broker) {
			brokers = append(brokers, r.Broker)
		}
	}
	for _, m := range Modes {
		for _, f := range Faults {
			for _, b := range brokers {
				if r, any := row(b, m.Name, f.Name, rs); any {
					rows = append(rows, r)
				}
			}
		}
	}
	return rows
}

func row(broker, mode, fault string, rs []Result) (r Row, any bool) {
	r = Row{Broker: broker, Mode: mode, Fault: fault, Errors: map[string]int{}, Broken: []string{}, Why: []string{}}
	var gaps, backs, noises []time.Duration
	var valid []Injection
	waits := map[string][]time.Duration{}
	for _, one := range rs {
		if one.Broker != broker || one.Mode != mode || one.Fault != fault {
			continue
		}
		any = true
		r.add(&one)
		for _, in := range one.Runs {
			r.Runs++
			r.Failed += in.Errors
			if !in.Valid {
				r.Why = append(r.Why, in.Why)
				continue
			}
			r.Valid++
			valid = append(valid, in)
			gaps, backs, noises = append(gaps, in.Gap), append(backs, in.Back), append(noises, in.Noise)
			for name, long := range in.Waited {
				waits[name] = append(waits[name], long)
			}
		}
	}
	r.Gap, r.GapMax = middle(gaps)
	r.Back, _ = middle(backs)
	r.Noise, r.Worst = middle(noises)
	for _, name := range slices.Sorted(maps.Keys(waits)) {
		w := Waited{Reader: name}
		w.Median, w.Most = middle(waits[name])
		r.Waited = append(r.Waited, w)
	}
	r.Impact = summarizeImpact(valid)
	r.Goal = r.goalWord()
	return r, any
}

func (r *Row) add(one *Result) {
	r.Rate = one.Rate
	if !slices.Contains(r.Layouts, one.Layout) {
		r.Layouts = append(r.Layouts, one.Layout)
	}
	if !one.Valid {
		r.Why = append(r.Why, one.Why)
	}
	if one.Kept != "" {
		r.Kept = append(r.Kept, one.Kept)
	}
	r.Verdict.add(&one.Verdict)
	for e, n := range one.Errors {
		r.Errors[e] += n
	}
	for _, b := range one.Broken {
		if !slices.Contains(r.Broken, b) {
			r.Broken = append(r.Broken, b)
		}
	}
}

// middle gives the median and the greatest.
func middle(ds []time.Duration) (median, most time.Duration) {
	if len(ds) == 0 {
		return 0, 0
	}
	slices.Sort(ds)
	return ds[(len(ds)-1)/2], ds[len(ds)-1]
}

// Kept says whether every run counts and every promise was kept.
func Kept(rows []Row) bool {
	failed := func(r Row) bool { return len(r.Why) > 0 || len(r.Broken) > 0 || r.Valid == 0 }
	return len(rows) > 0 && !slices.ContainsFunc(rows, failed)
}

// word is what a row comes to.
func (r *Row) word() string {
	switch {
	case len(r.Broken) > 0:
		return "BROKEN: " + strings.Join(r.Broken, ", ")
	case r.Valid < r.Runs:
		return fmt.Sprintf("%d of %d runs invalid", r.Runs-r.Valid, r.Runs)
	case len(r.Why) > 0 || r.Runs == 0:
		return "invalid run"
	case r.Lost > 0:
		return "kept: loss is allowed"
	case modeNamed(r.Mode).Refuses && r.Refused > 0:
		return "kept: rejected messages were not stored"
	}
	return "kept"
}

// name is the mode, and whose broker it is where it is not Trine.
func (r *Row) name() string {
	if r.Broker == "" {
		return r.Mode
	}
	return r.Mode + " on " + r.Broker
}

func (r *Row) errors() string {
	var all []string
	for _, e := range slices.SortedFunc(maps.Keys(r.Errors), func(a, b string) int {
		return cmp.Or(r.Errors[b]-r.Errors[a], strings.Compare(a, b))
	}) {
		all = append(all, fmt.Sprintf("%d x %s", r.Errors[e], e))
	}
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all[:min(len(all), 3)], "; ")
}

// ceilMs rounds up, so that a time that exceeds its target is never shown as equal to it.
func ceilMs(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

func ms(d time.Duration) string { return fmt.Sprintf("%d ms", ceilMs(d)) }

// Print writes the table for people.
func Print(w io.Writer, rows []Row) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "MODE\tFAULT\tRUNS\tRATE\tACKED\tLOST\tDUPLICATED\tREORDERED\tREDELIVERED\tUNKNOWN\tREJECTED\t"+
		"INTERRUPTION\tWORST\tAFTER REPAIR\tBASELINE\tERRORS\tGUARANTEE\tFAILOVER TARGET")
	for _, r := range rows {
		fmt.Fprintf(t, "%s\t%s\t%d\t%d/s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%s\t%s\t%s\t%s\t%d\t%s\t%s\n",
			r.name(), r.Fault, r.Runs, r.Rate, r.Acked, r.Lost, r.Duplicated, r.Reordered, r.Returned, r.Unknown,
			r.Refused, ms(r.Gap), ms(r.GapMax), ms(r.Back), ms(r.Noise), r.Failed, r.word(), r.Goal)
	}
	if table := impactTable(rows); table != nil {
		fmt.Fprintln(t, "\n"+impactLegend+strings.ToUpper(strings.Join(table[0], "\t")))
		for _, cells := range table[1:] {
			fmt.Fprintln(t, strings.Join(cells, "\t"))
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return notes(w, rows)
}

// notes writes what does not fit into a table's row.
func notes(w io.Writer, rows []Row) error {
	var b strings.Builder
	var said []string              // in the order in which they come up
	where := map[string][]string{} // what was said -> where
	for _, r := range rows {
		say := func(format string, a ...any) {
			what, at := fmt.Sprintf(format, a...), r.name()+" under "+r.Fault
			if where[what] == nil {
				said = append(said, what)
			}
			if !slices.Contains(where[what], at) {
				where[what] = append(where[what], at)
			}
		}
		for _, why := range r.Why {
			say("invalid run: %s", why)
		}
		for _, s := range r.LostFirst[:min(len(r.LostFirst), lostShown)] {
			if !slices.Contains(r.Broken, "lost") {
				break
			}
			say("lost: message %d of producer %d, acknowledged at %v", s.Seq, s.Producer, s.At)
		}
		for _, k := range r.Kept {
			say("data and logs are in %s", k)
		}
		if e := r.errors(); e != "none" {
			say("errors returned to clients: %s", e)
		}
		if r.Impact != nil && r.Impact.Cause != "" {
			say("status: %s", r.Impact.Cause)
		}
		for _, w := range r.Waited {
			say("delivery delay for consumer %q: median %s, worst %s", w.Reader, ms(w.Median), ms(w.Most))
		}
	}
	for _, what := range said {
		fmt.Fprintf(&b, "%s: %s\n", strings.Join(where[what], ", "), what)
	}
	if b.Len() > 0 {
		b.WriteString("\n")
	}
	b.WriteString("Interruption: the longest time without an acknowledgment, from the fault until one second after the\n" +
		"cluster is healthy again (median of all runs).\n" +
		"Worst: the longest interruption in any run.\n" +
		"After repair: the longest interruption that began after the node was restored.\n" +
		"Baseline: the longest interruption in the second before the fault.\n" +
		"Redelivered: messages that were delivered again after a consumer had acknowledged them.\n")
	for _, l := range layouts(rows) {
		fmt.Fprintf(&b, "Test conditions: %s.\n", l)
	}
	_, err := io.WriteString(w, "\n"+b.String())
	return err
}

func layouts(rows []Row) (all []string) {
	for _, r := range rows {
		for _, l := range r.Layouts {
			if l != "" && !slices.Contains(all, l) {
				all = append(all, l)
			}
		}
	}
	return all
}

// line is a result in one line, for who waits for more.
func (r *Result) line() string {
	row, _ := row(r.Broker, r.Mode, r.Fault, []Result{*r})
	what := fmt.Sprintf("%s under %s: %d acknowledged, %d lost, %d duplicated, %d reordered, %d redelivered, %d unknown, "+
		"median interruption %v, worst %v; guarantee: %s", row.name(), r.Fault, r.Acked, r.Lost, r.Duplicated, r.Reordered, r.Returned,
		r.Unknown, ms(row.Gap), ms(row.GapMax), row.word())
	if r.Refused > 0 {
		what += fmt.Sprintf("; %d rejected", r.Refused)
	}
	if row.Goal != "-" {
		what += "; failover target " + row.Goal
	}
	return what
}

// tell says how an injection went.
func (s *series) tell(i, n int) {
	var gaps []string
	note := ""
	for _, t := range s.track {
		gap := ms(t.last.Gap)
		if im := t.last.Impact; im != nil {
			gap = fmt.Sprintf("%s (consumers: %s; messages delayed for %s)", ms(im.PublisherGap), ms(im.ConsumerGap), ms(im.Delayed))
		}
		if !t.last.Valid {
			gap += " (invalid run: " + t.last.Why + ")"
		}
		gaps = append(gaps, t.m.Name+" "+gap)
		if note = t.last.Note; note != "" {
			note = " (" + note + ")"
		}
	}
	s.o.Said(fmt.Sprintf("  %s %d of %d on node %d%s, interruption: %s", s.fault, i, n, s.seats.target, note,
		strings.Join(gaps, ", ")))
}
