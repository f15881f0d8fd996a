package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/term"
	"trine/internal/core"
)

func (c *client) failureTimeoutCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failure-timeout [DURATION]",
		Short: "Show or set the node failure timeout",
		Long: fmt.Sprintf("Show or set how long a node may be unresponsive before it is declared failed.\n\n"+
			"The default is %v, which is also the minimum; the maximum is %v. A longer timeout avoids elections\n"+
			"during short network outages between sites, but delays failover when a node hangs or is unreachable.\n"+
			"A crashed process is detected immediately, regardless of this setting.\n\n"+
			"The setting applies to all nodes, takes effect without a restart, and is stored in the cluster metadata.",
			time.Duration(core.FailureTimeoutMin), time.Duration(core.FailureTimeoutMax)),
		Example: "  trine cluster failure-timeout\n  trine cluster failure-timeout 5s",
	}
	return setting(c, cmd, "cluster/failure-timeout", func(v *admin.Cluster) health.FailureTimeout { return v.FailureTimeout },
		parseFailureTimeout, printFailureTimeout)
}

func parseFailureTimeout(text string) (any, error) {
	d, err := term.ParseDuration(text)
	if err != nil || d%time.Millisecond != 0 {
		return nil, fmt.Errorf("invalid duration %q (use a unit, such as 5s or 2500ms)", text)
	}
	return admin.SetFailureTimeout{TimeoutMs: d.Milliseconds()}, nil
}

func printFailureTimeout(t health.FailureTimeout) {
	ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
	term.Printf("The failure timeout is %v.\n", ms(t.TimeoutMs))
	if t.LeaseMs < t.TimeoutMs {
		term.Printf("The previous timeout (%v) remains in effect until all running nodes have applied the change.\n", ms(t.LeaseMs))
	}
	if t.WaitMs > t.TimeoutMs {
		term.Printf("The previous timeout remains in effect for another %v after all running nodes have applied the change.\n", ms(t.WaitMs))
	}
}
