package links

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/standby/driver"
)

// getStandby is get for a command that only standby links have.
func (c *commands) getStandby(name, verb string) (*health.LinkStatus, error) {
	s, err := c.get(name)
	if err == nil && s.Kind != links.Standby {
		return nil, fmt.Errorf("%s applies only to standby links, but %q is a %s link; see trine link cutover --help",
			verb, name, s.Kind)
	}
	return s, err
}

// printResult returns a function that prints the result of a command other than cutover.
func (c *commands) printResult(summary string) func(json.RawMessage) error {
	return func(result json.RawMessage) error {
		if c.asJSON {
			return term.PrintJSON(result)
		}
		var r driver.Result
		if err := json.Unmarshal(result, &r); err != nil {
			return err
		}
		if r.Unchanged {
			summary = fmt.Sprintf("This cluster is already the %s. Nothing was changed.", r.Phase)
		}
		term.Println(summary)
		if r.Report != nil {
			printReportSummary(r.Report)
		}
		printWarnings(r.Warnings)
		return nil
	}
}

func (c *commands) switchRoles() *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{Use: "switch NAME", Short: "Exchange the roles of the primary and the standby without data loss",
		Long: "Exchange the roles of the primary and the standby without data loss. Run this command on the standby.\n\n" +
			"The primary stops accepting writes, this cluster copies the rest and becomes the primary, and the other\n" +
			"cluster becomes its standby. If that takes longer than --timeout, the switch is canceled and the primary\n" +
			"accepts writes again.",
		Example: "  trine link switch dr"}
	term.DurationVar(cmd.Flags(), &timeout, "timeout", 30*time.Second, "time after which the switch is canceled")
	return c.changing(cmd, 0, func(ch *remote.Changer, name string) error {
		ms, err := milliseconds(timeout)
		if err != nil {
			return err
		}
		s, err := c.getStandby(name, "switch")
		if err != nil {
			return err
		}
		return c.change(ch, &request{link: name, verb: "switch", args: map[string]any{"timeout_ms": ms}, once: true,
			before: standby.Phase(s.Phase), goal: standby.Primary, underway: []standby.Phase{standby.Switching, standby.TakingOver}},
			c.printResult(fmt.Sprintf("Switched link %q. This cluster is now the primary.", name)))
	})
}

func (c *commands) promote() *cobra.Command {
	var force bool
	var skip int64
	cmd := &cobra.Command{Use: "promote NAME", Short: "Make the standby the primary after a disaster (may lose data)",
		Long: "Make this cluster the primary without the other cluster's consent. Use it when the primary is lost. If\n" +
			"both clusters are running, use trine link switch instead, which loses nothing.\n\n" +
			"Messages that were not copied are missing afterwards, and some messages are delivered again. The former\n" +
			"primary accepts writes until it hears from this cluster, so make sure that clients no longer use it.",
		Example: "  trine link promote dr"}
	cmd.Flags().BoolVar(&force, "force", false, "promote even if the copy is incomplete or the primary is reachable")
	cmd.Flags().Int64Var(&skip, "skip", int64(standby.DefaultSkip),
		"number of offsets to leave unused in each partition, because the primary may have used them for lost messages")
	return c.changing(cmd, remote.RequiresYes, func(ch *remote.Changer, name string) error {
		if skip < 0 {
			return errors.New("--skip must not be negative")
		}
		s, err := c.getStandby(name, "promote")
		if err != nil {
			return err
		}
		return c.change(ch, &request{link: name, verb: "promote", args: map[string]any{"force": force, "skip": skip},
			before: standby.Phase(s.Phase), goal: standby.Primary, underway: []standby.Phase{standby.TakingOver}},
			c.printResult(fmt.Sprintf("Promoted link %q. This cluster is now the primary.", name)))
	})
}

func (c *commands) rejoin() *cobra.Command {
	cmd := &cobra.Command{Use: "rejoin NAME", Short: "Make the former primary the standby after a promotion",
		Long: "Make the former primary the standby after the other cluster was promoted. Run this command on the\n" +
			"former primary, whose phase is fenced. On a standby that has stopped because its primary was started\n" +
			"from a disk snapshot, it resumes copying from that primary.\n\n" +
			"Messages that only this cluster has are set aside, not deleted. Its consumer positions, users and\n" +
			"topology are replaced by those of the new primary.",
		Example: "  trine link rejoin dr"}
	return c.changing(cmd, remote.RequiresYes, func(ch *remote.Changer, name string) error {
		s, err := c.getStandby(name, "rejoin")
		if err != nil {
			return err
		}
		return c.change(ch, &request{link: name, verb: "rejoin",
			before: standby.Phase(s.Phase), goal: standby.Standby, underway: []standby.Phase{standby.Joining}},
			c.printResult(fmt.Sprintf("Rejoined link %q. This cluster is now the standby.", name)))
	})
}
