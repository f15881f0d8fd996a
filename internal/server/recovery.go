package server

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/core/recovery"
	"trine/internal/journal/vfs"
	"trine/internal/node"
	"trine/internal/util/english"
)

// recovering is what trine node recover is told.
type recovering struct {
	data, config string
	lost         []int
	yes          bool
	dry          bool
	report       bool
	json         bool
}

// RecoverCommand returns trine node recover, which works on the data directory of a stopped node.
func RecoverCommand() *cobra.Command {
	r := recovering{data: preset().Data}
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from permanent loss of quorum (may lose data)",
		Long: "Recover a cluster that has permanently lost a majority of its nodes:\n\n" +
			"  1. Stop all surviving nodes.\n" +
			"  2. Run this command on each of them, with the same node IDs in --lost.\n" +
			"  3. Start the surviving nodes.\n\n" +
			"The surviving nodes form a new cluster with the same users, topics and queues. For each queue and\n" +
			"partition, the most up-to-date surviving replica is kept, and the command reports one of these results:\n\n" +
			"  complete  a surviving replica has every acknowledged message\n" +
			"  partial   acknowledged messages may be lost, starting at the offset in the COMPLETE TO column\n" +
			"  lost      no replica survived; the queue or partition is recreated empty\n\n" +
			"If the lost nodes kept running after the surviving nodes stopped, any changes made to the cluster during\n" +
			"that time are also lost. A lost node can rejoin only with an empty data directory.",
		Example: "  trine node recover --lost 2,3 --data /var/lib/trine --dry-run\n" +
			"  trine node recover --lost 2,3 --config /etc/trine/trine.toml\n" +
			"  trine node recover --report --json --data /var/lib/trine",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if r.config != "" {
				c := preset()
				if err := c.load(r.config, cmd.Flags()); err != nil {
					return err
				}
				r.data = c.Data
			}
			return r.run(cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.IntSliceVar(&r.lost, "lost", nil, "IDs of the permanently lost nodes")
	f.StringVar(&r.data, "data", r.data, "data directory of the surviving node")
	f.StringVar(&r.config, "config", "", "configuration file to read the data directory from")
	f.BoolVarP(&r.yes, "yes", "y", false, "skip the confirmation prompt")
	f.BoolVar(&r.dry, "dry-run", false, "show the expected result without changing anything")
	f.BoolVar(&r.report, "report", false, "show the report of the last recovery")
	f.BoolVar(&r.json, "json", false, "output the report as JSON")
	return cmd
}

func (r *recovering) run(in io.Reader, out io.Writer) error {
	if r.report {
		f, err := node.LastRecovery(vfs.OSFS(), r.data)
		if err != nil {
			return err
		}
		return r.print(out, f)
	}
	if len(r.lost) == 0 {
		return errors.New("--lost is required: list the IDs of the lost nodes, such as --lost 2,3")
	}
	lost := make([]core.NodeID, len(r.lost))
	for i, id := range r.lost {
		lost[i] = core.NodeID(id)
	}
	opened := term.Waiting("reading " + r.data)
	s, err := node.OpenSurvivor(vfs.OSFS(), r.data)
	opened()
	if err != nil {
		return err
	}
	done, err := s.Check(lost)
	if err != nil {
		return err
	}
	if done {
		if r.json {
			return r.print(out, s.Last)
		}
		fmt.Fprintf(out, "Node %d has already been recovered from the loss of %s and can be started. To see the report: trine node recover --report --data %s\n",
			s.Disk.Node, named(lost), r.data)
		return nil
	}
	plan := &recovery.File{At: core.Stamp(time.Now().UnixMilli())}
	for _, id := range lost {
		plan.Lost = append(plan.Lost, recovery.Place{Node: id})
	}
	others := s.Others(lost)
	if len(others) == 0 {
		if plan.Outcome, err = s.Plan(lost); err != nil {
			return err
		}
	}
	if err := r.explain(in, out, s, plan, lost, others); err != nil || r.dry {
		return err
	}
	changed := term.Waiting("updating " + r.data)
	f, err := s.Recover(lost, plan.At)
	changed()
	if err != nil {
		return fmt.Errorf("%w; run the command again to resume the recovery", err)
	}
	if r.json {
		return r.print(out, f)
	}
	if f.Phase == recovery.Waits {
		fmt.Fprintf(out, "Node %d is ready for recovery. Next steps:\n"+
			"  1. Run the same command on %s.\n"+
			"  2. Start all surviving nodes. They accept clients once they are connected to each other.\n",
			s.Disk.Node, named(others))
		return nil
	}
	fmt.Fprintf(out, "Recovery complete. Start node %d now. Other nodes can join it with empty data directories.\n", s.Disk.Node)
	return nil
}

// explain says what is about to happen, and asks where somebody can answer.
func (r *recovering) explain(in io.Reader, out io.Writer, s *node.Survivor, plan *recovery.File, lost, others []core.NodeID) error {
	if r.json && r.dry {
		return r.print(out, plan)
	}
	if r.json {
		out = term.Stderr
	}
	fmt.Fprintf(out, "Node %d will form a new cluster without %s. Messages stored only on the lost nodes will be lost.\n"+
		"Do not restart the lost nodes unless you empty their data directories first.\n\n", s.Disk.Node, named(lost))
	if ids := s.Unknown(lost); len(ids) > 0 && len(s.Disk.Known) > 0 {
		fmt.Fprintf(out, "Warning: this node has no record of %s. Check the IDs in --lost.\n"+
			"This warning is expected only for nodes that joined the cluster after this node stopped.\n\n", named(ids))
	}
	if len(others) > 0 {
		fmt.Fprintf(out, "You must also run this command on %s. When the surviving nodes start, they keep the most\n"+
			"up-to-date replica of each queue and partition. Afterward, check for missing messages with:\n"+
			"  trine node recover --report\n\n", named(others))
	} else if err := printReport(out, &plan.Outcome.Report); err != nil {
		return err
	}
	if r.dry {
		fmt.Fprintln(out, "Dry run: no changes were made.")
		return nil
	}
	if r.yes {
		return nil
	}
	return term.RequireYes(in, out)
}

// named returns "node 2", or "nodes 2, 3".
func named(ids []core.NodeID) string {
	return english.Plural(len(ids), "node ", "nodes ") + term.NodeIDs(ids)
}
