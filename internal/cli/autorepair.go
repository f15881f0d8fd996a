package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/term"
	"trine/internal/core"
)

func (c *client) repairAfterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "repair-after [DURATION|off]",
		Short: "Show or set the delay of automatic repair",
		Long: fmt.Sprintf("Show or set how long a node must be down before its replicas are recreated on other nodes.\n\n"+
			"A new cluster starts with %s. The delay must be between %s and %s.\n"+
			"Turn automatic repair off before maintenance that takes longer than the delay.\n"+
			"The node remains a member, and can return at any time. Nothing is repaired while several nodes or a whole\n"+
			"zone are down. Run trine status to see when a repair begins, or why it is blocked.\n\n"+
			"The setting applies to all nodes, takes effect without a restart, and is stored in the cluster metadata.",
			shortDuration(core.RepairDelayDefault), shortDuration(core.RepairDelayMin), shortDuration(core.RepairDelayMax)),
		Example: "  trine cluster repair-after\n  trine cluster repair-after 15m\n  trine cluster repair-after off",
	}
	return setting(c, cmd, "cluster/repair-after", func(v *admin.Cluster) health.RepairAfter { return v.RepairAfter },
		parseRepairAfter, printRepairAfter)
}

func parseRepairAfter(text string) (any, error) {
	if text == "off" {
		return admin.SetRepairAfter{AfterMs: new(int64)}, nil
	}
	d, err := term.ParseDuration(text)
	if err != nil || d == 0 || d%time.Millisecond != 0 {
		return nil, fmt.Errorf("invalid duration %q (use a unit, such as 90s, 30m, 12h or 2d, or off)", text)
	}
	if core.CheckRepairDelay(d.Milliseconds()) != nil {
		return nil, fmt.Errorf("duration %q is out of range (use %s to %s, or off)", text,
			shortDuration(core.RepairDelayMin), shortDuration(core.RepairDelayMax))
	}
	return admin.SetRepairAfter{AfterMs: new(d.Milliseconds())}, nil
}

func printRepairAfter(r health.RepairAfter) {
	if r.Enabled {
		term.Printf("Automatic repair begins after a node has been down for %s.\n", shortDuration(core.Time(r.AfterMs)*core.Millisecond))
	} else {
		term.Println("Automatic repair is off.")
	}
}

// shortDuration formats a duration without trailing zero units, such as 30m instead of 30m0s.
func shortDuration(d core.Time) string {
	text := time.Duration(d).String()
	if d%core.Minute == 0 {
		text = strings.TrimSuffix(text, "0s")
	}
	if d%core.Hour == 0 {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// repairs prints the state of automatic repair for each node that is down.
func (s *clusterStatus) repairs(w io.Writer) {
	for _, r := range s.Repairs {
		if r.Minor {
			continue
		}
		fmt.Fprintf(w, "\nREPAIR: %s.\n", term.Text(r.Text))
		for _, o := range r.Obstacles {
			fmt.Fprintf(w, "  - %s\n", term.Text(o.Text))
		}
	}
}
