package server

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/core/recovery"
	"trine/internal/journal/vfs"
	"trine/internal/node"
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
		Use:   "recover --lost NODE,NODE... --data DIR",
		Short: "Go on without nodes that are lost for good, and with them the majority",
		Long: "Go on without nodes that are lost for good, where those that are left are no majority and can decide\n" +
			"nothing any more. Run it on each node that survived while it is stopped, with the same --lost, then start them.\n\n" +
			"The survivors become a new cluster with the same users, topics and queues. Of each stream the longest copy\n" +
			"goes on. A report says what may be missing:\n\n" +
			"  complete  nothing can have been confirmed without a copy that survived\n" +
			"  partial   messages from the offset COMPLETE TO on may have been confirmed, and are lost then\n" +
			"  lost      no copy survived: the stream begins anew, empty\n\n" +
			"What was changed in the cluster after the survivors had stopped is lost, too. Nodes with the former data\n" +
			"are refused from then on: they join with an empty directory.",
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
	f.IntSliceVar(&r.lost, "lost", nil, "numbers of the nodes that will not come back")
	f.StringVar(&r.data, "data", r.data, "data directory of the node that survived")
	f.StringVar(&r.config, "config", "", "its TOML file, which names the data directory")
	f.BoolVar(&r.yes, "yes", false, "do not ask")
	f.BoolVar(&r.dry, "dry-run", false, "say what would come of it, and change nothing")
	f.BoolVar(&r.report, "report", false, "show the report of the last recovery again")
	f.BoolVar(&r.json, "json", false, "the report as JSON")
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
		return errors.New("name the nodes that are lost: --lost 2,3")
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
		fmt.Fprintf(out, "Node %d was recovered without %s already: start it. The report: trine node recover --report --data %s\n",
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
	changed := term.Waiting("changing " + r.data)
	f, err := s.Recover(lost, plan.At)
	changed()
	if err != nil {
		return fmt.Errorf("%w: run the command again to go on", err)
	}
	if r.json {
		return r.print(out, f)
	}
	if f.Phase == recovery.Waits {
		fmt.Fprintf(out, "Node %d is ready. Run the same command on %s, then start all of them: they serve once they have met.\n",
			s.Disk.Node, named(others))
		return nil
	}
	fmt.Fprintf(out, "Done. Start node %d now; new nodes join it with empty data directories.\n", s.Disk.Node)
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
	fmt.Fprintf(out, "Node %d goes on without %s, as a new cluster. Whatever those confirmed without it is lost,\n"+
		"and they cannot come back with their data: keep them off, or empty their directories.\n\n", s.Disk.Node, named(lost))
	if ids := s.Unknown(lost); len(ids) > 0 && len(s.Disk.Known) > 0 {
		fmt.Fprintf(out, "This node never heard of %s: is the number right, or did it join later?\n\n", named(ids))
	}
	if len(others) > 0 {
		fmt.Fprintf(out, "The same command is needed on %s, which survived, too. When they start, they choose the longest\n"+
			"copies together, and know what may be missing: trine node recover --report\n\n", named(others))
	} else if err := printReport(out, &plan.Outcome.Report); err != nil {
		return err
	}
	if r.dry {
		fmt.Fprintln(out, "Nothing was changed.")
		return nil
	}
	if r.yes {
		return nil
	}
	return term.RequireYes(in, out)
}

// named gives "node 2", or "nodes 2, 3".
func named(ids []core.NodeID) string {
	s := "node "
	if len(ids) > 1 {
		s = "nodes "
	}
	return s + strings.Trim(strings.ReplaceAll(fmt.Sprint(ids), " ", ", "), "[]")
}
