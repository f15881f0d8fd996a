package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"trine/internal/drill"
)

// failedSendsMarked is a tenth of the messages that a producer offers during a fault.
const failedSendsMarked = availabilityRate * int(availabilityFault/time.Second) / 10

const availabilityLegend = `
Each cell is the longest interruption of producers / consumers during the fault, in seconds.
It shows the worst run, or a range if the runs differ by more than a second.
">" means that the clients were still waiting when the fault ended.
"†" means that more than 10% of the sends failed, or returned a status other than SEND_OK.
`

// validDrills returns the runs that count for one cell of the table.
func (r *report) validDrills(trine bool, mode, fault string) (valid []drill.Result) {
	for _, d := range r.Drills {
		if (d.Broker == "") == trine && d.Mode == mode && d.Fault == fault && d.Valid && d.Runs[0].Valid {
			valid = append(valid, d)
		}
	}
	return valid
}

// violations returns an error for each run in which Trine violated the guarantee of a mode.
func (r *report) violations() (all error) {
	for _, d := range r.Drills {
		if d.Broker == "" && len(d.Broken) > 0 {
			all = errors.Join(all, fmt.Errorf("%s violated its guarantee under %s: %s", d.Mode, d.Fault, strings.Join(d.Broken, ", ")))
		}
	}
	return all
}

// printAvailability writes a Markdown row for each mode and broker that has been tested.
func (r *report) printAvailability(w io.Writer) {
	fmt.Fprintf(w, "Measured with Trine %s on %s, with %d messages per second and faults of %v.\n\n",
		r.Version, r.Machine, availabilityRate, availabilityFault)
	printMarkdownHeader(w, "Mode", "Broker", "Killed", "Frozen", "Partitioned", "Runs")
	for _, m := range availabilityModes {
		title := m.title
		for _, trine := range []bool{true, false} {
			i := slices.IndexFunc(r.Drills, func(d drill.Result) bool { return d.Mode == m.name && (d.Broker == "") == trine })
			if i < 0 {
				continue
			}
			cells := []string{title, cmp.Or(r.Drills[i].Broker, "Trine")}
			var counts []int
			for _, fault := range availabilityFaults {
				runs := r.validDrills(trine, m.name, fault)
				cells, counts = append(cells, availabilityCell(runs)), append(counts, len(runs))
			}
			printMarkdownRow(w, append(cells, fmt.Sprint(slices.Min(counts)))...)
			title = ""
		}
	}
	io.WriteString(w, availabilityLegend)
}

func availabilityCell(runs []drill.Result) string {
	if len(runs) == 0 {
		return "no valid run"
	}
	var producers, consumers []interruption
	lost, failed := 0, 0
	for _, d := range runs {
		im := d.Runs[0].Impact
		producers = append(producers, interruption{im.PublisherGap, im.PublisherGapOpen})
		consumers = append(consumers, interruption{im.ConsumerGap, im.ConsumerGapOpen})
		lost, failed = max(lost, d.Lost), max(failed, d.Unknown+d.Refused+d.Soft)
	}
	cell := interruptionRange(producers)
	if runs[0].Mode == "kafka-acks0" {
		cell = "–" // the producer waits for no acknowledgment
	}
	if failed > failedSendsMarked {
		cell += "†"
	}
	cell += " / " + interruptionRange(consumers)
	if lost > 0 {
		cell += fmt.Sprintf(", %d lost", lost)
	}
	return cell
}

type interruption struct {
	length time.Duration
	open   bool // it lasted until the fault ended
}

func (i interruption) String() string {
	if i.open {
		return fmt.Sprintf(">%.0f", i.length.Seconds())
	}
	return fmt.Sprintf("%.1f", max(i.length.Seconds(), 0.1)) // the rate allows no finer resolution
}

// interruptionRange formats the results of several runs. A median would mislead, because a client's random choice
// of a node can change the result tenfold.
func interruptionRange(all []interruption) string {
	slices.SortFunc(all, func(a, b interruption) int { return cmp.Compare(a.length, b.length) })
	best, worst := all[0], all[len(all)-1]
	if worst.length-best.length <= time.Second {
		return worst.String()
	}
	return fmt.Sprintf("%v to %v", best, worst)
}
