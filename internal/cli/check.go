package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
)

// The exit codes of trine check, which are those of monitoring plugins.
const (
	exitOK = iota
	exitDegraded
	exitCritical
	exitUnknown
)

// exitCode ends the program with a code of its own. Everything was said.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

func checkCommand() *cobra.Command {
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
				err = printJSON(s.Health)
			} else {
				_, err = fmt.Fprintln(term.Stdout, term.Text(s.line()))
			}
			if err != nil {
				return err
			}
			return exitCode(map[string]int{admin.OK: exitOK, admin.Degraded: exitDegraded, admin.Critical: exitCritical,
				unknown: exitUnknown}[s.Verdict])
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

// ended gives the exit code of a command that was carried out, or was not.
func ended(cmd *cobra.Command, err error) int {
	var code exitCode
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	case !errors.Is(err, errSaid):
		fmt.Fprintln(term.Stderr, "trine:", err)
	}
	if cmd != nil && (cmd.CommandPath() == "trine check" || cmd.CommandPath() == "trine doctor") {
		return exitUnknown
	}
	return 1
}
