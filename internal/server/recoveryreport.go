package server

import (
	"fmt"
	"io"
	"time"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/core/recovery"
)

// recoveredJSON is a recovery's report for programs.
type recoveredJSON struct {
	State     string          `json:"state"` // planned, waiting for other survivors, or done
	At        time.Time       `json:"at"`
	Former    string          `json:"former_cluster,omitempty"`
	Cluster   string          `json:"cluster,omitempty"`
	Lost      []core.NodeID   `json:"lost"`
	Survivors []core.NodeID   `json:"survivors"`
	Streams   []recoveredPart `json:"streams"`
}

// recoveredPart is what is left of one stream.
type recoveredPart struct {
	Name       string      `json:"name"`
	Mode       string      `json:"mode"`
	Copies     int         `json:"copies"`      // asked for
	State      string      `json:"state"`       // complete, partial or lost
	Node       core.NodeID `json:"node"`        // whose copy goes on; 0: none survived
	CompleteTo core.Offset `json:"complete_to"` // all that was confirmed below this offset is there
	End        core.Offset `json:"end"`         // the offset behind the last message that is there

	// LeaderAloneTo is CompleteTo for what was confirmed by the leader alone, where a lost node may have led.
	LeaderAloneTo *core.Offset `json:"leader_alone_to,omitempty"`

	Why     string     `json:"why"`
	Damaged bool       `json:"damaged,omitempty"`
	Last    *time.Time `json:"last,omitempty"` // time of its last message, where that is known
}

func (r *recovering) print(out io.Writer, f *recovery.File) error {
	if f.Outcome == nil && !r.json {
		_, err := fmt.Fprintln(out, "Recovery is waiting for the other surviving nodes. Start all of them.")
		return err
	}
	if !r.json {
		fmt.Fprintf(out, "Recovered at %s from the loss of %s.\n\n", when(f.At).Format(time.DateTime+"Z"), named(f.LostNodes()))
		return printReport(out, &f.Outcome.Report)
	}
	j := recoveredJSON{State: phaseName(f), At: when(f.At), Lost: f.LostNodes(), Survivors: []core.NodeID{},
		Streams: []recoveredPart{}}
	if f.Outcome == nil {
		return term.PrintJSON(j)
	}
	rep := &f.Outcome.Report
	j.Former, j.Cluster = fmt.Sprintf("%016x", rep.From), fmt.Sprintf("%016x", rep.Cluster)
	for _, p := range rep.Survivors {
		j.Survivors = append(j.Survivors, p.Node)
	}
	for i := range rep.Streams {
		s := &rep.Streams[i]
		one := recoveredPart{Name: s.Name, Mode: s.Mode, Copies: s.Copies, State: s.State.String(), Node: s.Node,
			CompleteTo: completeTo(s), End: s.End, Why: s.Why, Damaged: s.Damage}
		if s.Led {
			one.LeaderAloneTo = &s.Held
		}
		if s.Stamp > 0 {
			at := when(s.Stamp)
			one.Last = &at
		}
		j.Streams = append(j.Streams, one)
	}
	return term.PrintJSON(j)
}

// completeTo gives the offset below which nothing is missing that was confirmed as the stream's mode says.
func completeTo(s *recovery.Stream) core.Offset {
	if s.State == recovery.Complete {
		return s.End
	}
	return s.Held
}

func when(s core.Stamp) time.Time { return time.UnixMilli(int64(s)).UTC() }

// phaseName says how far a recovery is.
func phaseName(f *recovery.File) string {
	switch f.Phase {
	case recovery.Waits:
		return "waiting"
	case recovery.Decided:
		return "unfinished"
	case recovery.Done:
		return "done"
	}
	return "planned"
}

// printReport says of each stream what is left, what lost most first.
func printReport(out io.Writer, r *recovery.Report) error {
	counts := map[recovery.State]int{}
	for i := range r.Streams {
		counts[r.Streams[i].State]++
	}
	fmt.Fprintf(out, "%d queues and partitions: %d complete, %d partial, %d lost.\n\n", len(r.Streams), counts[recovery.Complete],
		counts[recovery.Partial], counts[recovery.Lost])
	if len(r.Streams) == 0 {
		return nil
	}
	t := term.Columns(out)
	fmt.Fprintln(t, "NAME\tMODE\tSTATE\tCOMPLETE TO\tEND\tLAST MESSAGE\tNODE\tREASON")
	for state := recovery.Lost; state >= recovery.Complete; state-- {
		for i := range r.Streams {
			if s := &r.Streams[i]; s.State == state {
				printRecovered(t, s)
			}
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, "\nAll acknowledged messages below the offset in COMPLETE TO are intact. Messages between COMPLETE TO\n"+
		"and END were kept, but they may differ from those that the lost nodes acknowledged.\n"+
		"(+) Recent messages that only the leader acknowledged (Kafka's acks=1) may be missing.\n\n")
	return err
}

func printRecovered(t io.Writer, s *recovery.Stream) {
	last, node, why := "-", "none", s.Why
	if s.Stamp > 0 {
		last = when(s.Stamp).Format(time.DateTime + "Z")
	}
	if s.Node != 0 {
		node = fmt.Sprint(s.Node)
	}
	if s.Led && s.State == recovery.Complete {
		why += " (+)"
	}
	if s.Damage {
		why += "; this replica is corrupt"
	}
	fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\n", s.Name, s.Mode, s.State, completeTo(s), s.End, last, node, why)
}
