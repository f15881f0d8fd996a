package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin/health"
	"trine/internal/cli/term"
	"trine/internal/util/english"
)

// CheckCommand returns trine check.
func CheckCommand() *cobra.Command {
	var c client
	var asJSON, ready bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check cluster health and report it in the exit code",
		Long: "Check cluster health and print a one-line summary for scripts and monitoring. Exit codes:\n\n" +
			"  0  ok        all nodes are up and all replicas are in sync\n" +
			"  1  degraded  redundancy is reduced, or an unreplicated queue or topic is unavailable\n" +
			"  2  critical  a replicated queue or topic is unavailable, or the node cannot reach a quorum\n" +
			"  3  unknown   no node could be queried",
		Example: "  trine check --http 10.0.0.1:15672,10.0.0.2:15672 || alert",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if ready {
				return c.ready()
			}
			s, err := c.status(&statusOptions{})
			if err != nil {
				return err
			}
			if asJSON {
				err = term.PrintJSON(s.Report)
			} else {
				_, err = fmt.Fprintln(term.Stdout, term.Text(s.line()))
			}
			if err != nil {
				return err
			}
			codes := map[string]int{health.OK: term.ExitOK, health.Degraded: term.ExitDegraded, health.Critical: term.ExitCritical}
			return term.ExitCode(codes[s.Verdict])
		},
	}
	c.Flags(cmd)
	term.DurationVar(cmd.Flags(), &c.HTTP.Timeout, "timeout", 10*time.Second, "request timeout")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	cmd.Flags().BoolVar(&ready, "ready", false, "check only that the node is serving clients (for container probes)")
	return cmd
}

// describeReason returns a reason as a phrase, with the number of affected objects where that is not evident.
func describeReason(r health.Reason) string {
	objects := english.Count(r.Count, "queue or topic", "queues and topics")
	partitions := english.Count(r.Count, "queue or partition", "queues and partitions")
	subject := map[string]string{
		"down":               objects + " unavailable",
		"leader_unreachable": objects + " unreachable",
		"read_only":          objects + " read-only",
		"at_risk":            objects + " at risk",
		"one_copy":           partitions + " under-replicated",
		"one_zone":           partitions + " without zone redundancy",
		"unknown":            partitions + " in an unknown state",
		"damaged":            partitions + " damaged",
	}[r.Kind]
	switch {
	case r.Kind == "behind":
		return english.Count(r.Count, "replica", "replicas") + " catching up"
	case r.Kind == "disk_short":
		return english.Count(r.Count, "node") + " low on disk space and rejecting new messages"
	case subject == "":
		return r.Because
	}
	return subject + " (" + r.Because + ")"
}

// line says how things are and why.
func (s *clusterStatus) line() string {
	var why []string
	for _, r := range s.Reasons {
		why = append(why, describeReason(r))
	}
	if len(why) == 0 {
		why = s.Next
	}
	if len(why) == 0 {
		why = []string{english.Count(len(s.Nodes), "node") + ", " + english.Count(s.Counts.All, "queue or topic", "queues and topics")}
	}
	for _, c := range s.Causes {
		if !slices.Contains(why, c.Text) { // a probation is no reason for the verdict
			why = append(slices.Clip(why), c.Text)
		}
	}
	zones, transfers, others := 0, 0, 0
	for _, w := range s.Warnings {
		switch w.Kind {
		case "transfer":
			transfers += w.Count
		case "draining":
			why = append(slices.Clip(why), w.Text)
		case "no_rack", "zone_names", "no_witness", "zone_voters", "zone_replicas", "min_zones":
			zones++
		default:
			others++
		}
	}
	if zones > 0 {
		why = append(slices.Clip(why), english.Count(zones, "zone warning")+" (see trine status)")
	}
	if transfers > 0 {
		why = append(slices.Clip(why), english.Count(transfers, "shovel or federation warning")+" (see trine status)")
	}
	if others > 0 {
		why = append(slices.Clip(why), english.Count(others, "warning")+" (see trine status)")
	}
	return strings.ToUpper(s.Verdict) + "  " + strings.Join(why, "; ")
}
