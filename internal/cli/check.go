package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
)

// CheckCommand returns trine check.
func CheckCommand() *cobra.Command {
	var c client
	var asJSON, ready bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Say in one line and by the exit code whether all is well, for scripts and monitoring",
		Long: "Say in one line and by the exit code whether all is well, for scripts and monitoring:\n" +
			"  0  ok        every node and copy is there\n" +
			"  1  degraded  clients are served, but less is safe, or what has one copy waits for its node\n" +
			"  2  critical  what is to survive a failure is down, or the node hears no majority\n" +
			"  3  unknown   no node could be asked",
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
				err = term.PrintJSON(s.Health)
			} else {
				_, err = fmt.Fprintln(term.Stdout, term.Text(s.line()))
			}
			if err != nil {
				return err
			}
			return term.ExitCode(map[string]int{admin.OK: term.ExitOK, admin.Degraded: term.ExitDegraded, admin.Critical: term.ExitCritical,
				unknown: term.ExitUnknown}[s.Verdict])
		},
	}
	c.flags(cmd)
	cmd.Flags().DurationVar(&c.HTTP.Timeout, "timeout", 10*time.Second, "how long the node that is asked may take")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	cmd.Flags().BoolVar(&ready, "ready", false, "only whether the node that is asked serves clients: for containers")
	return cmd
}

// line says how things are and why.
func (s *clusterStatus) line() string {
	var why []string
	for _, r := range s.Reasons {
		if slices.ContainsFunc(s.Causes, func(c admin.Cause) bool { return c.Text == r.Because }) {
			why = append(why, r.Because)
			continue
		}
		why = append(why, fmt.Sprintf("%s %d (%s)", strings.ReplaceAll(r.Kind, "_", " "), r.Count, r.Because))
	}
	if len(why) == 0 {
		why = s.Next
	}
	if len(why) == 0 {
		why = []string{count(len(s.Nodes), "node") + ", " + count(s.Counts.All, "queue or topic", "queues and topics")}
	}
	for _, c := range s.Causes {
		if !slices.Contains(why, c.Text) { // a probation is no reason for the verdict
			why = append(slices.Clip(why), c.Text)
		}
	}
	if n := len(s.Warnings); n > 0 {
		why = append(slices.Clip(why), count(n, "warning")+" about zones, see trine status")
	}
	return strings.ToUpper(s.Verdict) + "  " + strings.Join(why, "; ")
}
