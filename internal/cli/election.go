package cli

import (
	"errors"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/util/english"
)

// electing is `trine stream elect`.
type electing struct {
	client *client
	ask    admin.Elect
	yes    bool
	json   bool

	replacedDisks bool // elect in all streams that lost their in-sync replicas with a disk
}

func (c *client) electCommand() *cobra.Command {
	e := electing{client: c}
	var node int32
	cmd := &cobra.Command{
		Use:   "elect NAME [--node N]",
		Short: "Force a replica to become leader (may lose data)",
		Long: "Force a replica to become leader. Use this command when a queue or partition is unavailable for one of\n" +
			"these reasons:\n\n" +
			"  - Its last in-sync replica was lost, or was restored from an old snapshot.\n" +
			"  - A majority of its replicas is permanently lost.\n\n" +
			"Messages that were stored only on the lost replicas will be lost. If possible, recover the disks instead.\n\n" +
			"In majority mode (quorum queues, DLedger groups), the command elects the most up-to-date replica, or the\n" +
			"replica on the node specified with --node. New replicas are then created from the elected replica.\n" +
			"Before making any change, the command shows which messages may be lost.",
		Example: "  trine stream elect amqp/q/%2F/orders --node 3\n" +
			"  trine stream elect amqp/q/%2F/payments --dry-run\n" +
			"  trine stream elect --replaced-disks",
		Args: func(cmd *cobra.Command, args []string) error {
			if !e.replacedDisks {
				return term.OneArg("a name from trine stream list", "kafka/greetings/0 --node 3")(cmd, args)
			}
			if len(args) > 0 || node != 0 || e.json {
				return errors.New("--replaced-disks cannot be combined with a queue or partition name, --node or --json")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if e.replacedDisks {
				return e.electStranded(cmd.InOrStdin(), cmd.OutOrStdout())
			}
			e.ask.Node = core.NodeID(node)
			return e.run(args[0], cmd.InOrStdin(), term.Stdout)
		},
	}
	cmd.Flags().Int32Var(&node, "node", 0, "ID of the node whose replica becomes leader")
	cmd.Flags().BoolVar(&e.ask.Force, "force", false, "elect the replica even if other replicas may come back online or have more messages")
	cmd.Flags().BoolVar(&e.ask.DryRun, "dry-run", false, "show what may be lost without making changes")
	cmd.Flags().BoolVar(&e.yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&e.json, "json", false, "output as JSON")
	cmd.Flags().BoolVar(&e.replacedDisks, "replaced-disks", false,
		"elect leaders for all queues and partitions whose in-sync replicas were on replaced disks (omit NAME)")
	return cmd
}

// electStranded brings back every stream that waits for a replaced disk, after the operator has confirmed the loss.
func (e *electing) electStranded(in io.Reader, out io.Writer) error {
	var h health.Report
	if err := e.client.Call("GET", "health", nil, nil, &h); err != nil {
		return err
	}
	if len(h.Stranded) == 0 {
		fmt.Fprintln(out, "No queue or partition is waiting for a replaced disk.")
		return nil
	}
	fmt.Fprintln(out, "The following queues and partitions will resume from their most up-to-date remaining replica, or start empty.\n"+
		"Messages stored only on the old disks will be lost:")
	for _, s := range h.Stranded {
		fmt.Fprintf(out, "  %q\n", s.Stream)
	}
	if e.ask.DryRun {
		fmt.Fprintln(out, "Dry run: no changes were made.")
		return nil
	}
	if !e.yes {
		if err := term.RequireYes(in, out); err != nil {
			return err
		}
	}
	for _, s := range h.Stranded {
		ask := admin.Elect{Node: s.Node, Force: s.Node == 0}
		if err := e.client.Call("POST", "elect", url.Values{"name": {s.Stream}}, ask, &admin.Elected{}); err != nil {
			return fmt.Errorf("failed to elect a leader for %q; run the command again to continue: %w", s.Stream, err)
		}
	}
	fmt.Fprintf(out, "Elected a leader for %s.\n", english.Count(len(h.Stranded), "queue or partition", "queues and partitions"))
	return nil
}

func (e *electing) run(name string, in io.Reader, out io.Writer) error {
	var known []health.Stream
	if err := e.client.Call("GET", "streams", url.Values{"name": {name}}, nil, &known); err != nil {
		return err
	}
	majority := len(known) == 1 && known[0].Mode == core.Majority(1).Mode()
	switch {
	case !majority && e.ask.Node == 0:
		return errors.New("specify the node whose replica should become leader with --node")
	case !majority && e.ask.DryRun:
		return errors.New("--dry-run is supported only for queues and partitions that use majority replication")
	case majority:
		if err := e.plan(name, in, out); err != nil || e.ask.DryRun {
			return err
		}
	}
	var s admin.Elected
	if err := e.client.Call("POST", "elect", url.Values{"name": {name}}, e.ask, &s); err != nil {
		return err
	}
	if e.json {
		return term.PrintJSON(s)
	}
	return shown(&s.Stream, false)
}

// plan says what would go on, and asks unless it is confirmed already.
func (e *electing) plan(name string, in io.Reader, out io.Writer) error {
	var s admin.Elected
	ask := e.ask
	ask.DryRun = true
	if err := e.client.Call("POST", "elect", url.Values{"name": {name}}, ask, &s); err != nil {
		return err
	}
	r := s.Remains
	if r == nil {
		return fmt.Errorf("the node at %s runs a release that does not support this operation; upgrade it, or use another node with --http", e.client.At)
	}
	if e.json && e.ask.DryRun {
		return term.PrintJSON(s)
	}
	if r.Leader == 0 && !e.json {
		fmt.Fprintf(out, "The replica on node %d has all confirmed messages below offset %d, and its log ends at offset %d.\n"+
			"Messages that other replicas confirmed at offset %d or later may be lost.\n", r.Node, r.CompleteTo, r.End, r.CompleteTo)
	}
	if r.Refused != "" {
		return fmt.Errorf("no changes were made: %s", r.Refused)
	}
	if e.ask.DryRun {
		fmt.Fprintln(out, "Dry run: no changes were made.")
	}
	if e.ask.DryRun || e.yes {
		return nil
	}
	return term.RequireYes(in, out)
}
