package cli

import (
	"errors"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
	"trine/internal/core"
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
		Short: "Have the copy on a node lead, whatever it lacks",
		Long: "Have the copy on a node lead, whatever it lacks. It is for a stream that is down because the disk\n" +
			"with its last complete copy is gone, or was put back from an older copy, or because a majority of its\n" +
			"copies is lost for good: what only those had is lost. Bring back the disks instead, if you can.\n\n" +
			"Of a stream that a majority decides about (quorum queues, DLedger groups) the longest copy goes on unless\n" +
			"--node names one, and further copies are made of it. What may be missing is said first.",
		Example: "  trine stream elect amqp/q/%2F/orders --node 3\n" +
			"  trine stream elect amqp/q/%2F/payments --dry-run\n" +
			"  trine stream elect --replaced-disks",
		Args: func(cmd *cobra.Command, args []string) error {
			if !e.replacedDisks {
				return term.OneArg("a stream's name as `trine stream list` shows it", "kafka/greetings/0 --node 3")(cmd, args)
			}
			if len(args) > 0 || node != 0 || e.json {
				return errors.New("--replaced-disks cannot be combined with a stream name, --node or --json")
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
	cmd.Flags().Int32Var(&node, "node", 0, "the node")
	cmd.Flags().BoolVar(&e.ask.Force, "force", false, "also where other copies may come back, or have more")
	cmd.Flags().BoolVar(&e.ask.DryRun, "dry-run", false, "only say what may be missing")
	cmd.Flags().BoolVar(&e.yes, "yes", false, "do not ask")
	cmd.Flags().BoolVar(&e.json, "json", false, "print the stream as JSON")
	cmd.Flags().BoolVar(&e.replacedDisks, "replaced-disks", false,
		"all queues and partitions whose in-sync replicas were on replaced disks, instead of NAME")
	return cmd
}

// electStranded brings back every stream that waits for a replaced disk, after the operator has confirmed the loss.
func (e *electing) electStranded(in io.Reader, out io.Writer) error {
	var h admin.Health
	if err := e.client.call("GET", "health", nil, nil, &h); err != nil {
		return err
	}
	if len(h.Stranded) == 0 {
		fmt.Fprintln(out, "No queue or partition is waiting for a replaced disk.")
		return nil
	}
	fmt.Fprintln(out, "These continue with their longest remaining replica, or empty. Messages that only the old disks have are lost:")
	for _, s := range h.Stranded {
		fmt.Fprintf(out, "  %q\n", s.Stream)
	}
	if e.ask.DryRun {
		fmt.Fprintln(out, "Nothing was changed.")
		return nil
	}
	if !e.yes {
		if err := term.RequireYes(in, out); err != nil {
			return err
		}
	}
	for _, s := range h.Stranded {
		ask := admin.Elect{Node: s.Node, Force: s.Node == 0}
		if err := e.client.call("POST", "elect", url.Values{"name": {s.Stream}}, ask, &admin.Elected{}); err != nil {
			return fmt.Errorf("failed to elect a leader for %q; run the command again to continue: %w", s.Stream, err)
		}
	}
	fmt.Fprintf(out, "Elected a leader for %s.\n", count(len(h.Stranded), "queue or partition", "queues and partitions"))
	return nil
}

func (e *electing) run(name string, in io.Reader, out io.Writer) error {
	var known []admin.Stream
	if err := e.client.call("GET", "streams", url.Values{"name": {name}}, nil, &known); err != nil {
		return err
	}
	majority := len(known) == 1 && known[0].Mode == core.Majority(1).Mode()
	switch {
	case !majority && e.ask.Node == 0:
		return errors.New("say which node's copy is to lead: --node N")
	case !majority && e.ask.DryRun:
		return errors.New("--dry-run is for streams of the mode majority")
	case majority:
		if err := e.plan(name, in, out); err != nil || e.ask.DryRun {
			return err
		}
	}
	var s admin.Elected
	if err := e.client.call("POST", "elect", url.Values{"name": {name}}, e.ask, &s); err != nil {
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
	if err := e.client.call("POST", "elect", url.Values{"name": {name}}, ask, &s); err != nil {
		return err
	}
	r := s.Remains
	if r == nil {
		return fmt.Errorf("the node at %s runs a release that cannot do this: upgrade it, or ask another with --http", e.client.At)
	}
	if e.json && e.ask.DryRun {
		return term.PrintJSON(s)
	}
	if r.Leader == 0 && !e.json {
		fmt.Fprintf(out, "The copy on node %d has everything that was confirmed below offset %d. Behind it, up to %d, is what\n"+
			"this copy has; what others confirmed from %d on may be missing.\n", r.Node, r.CompleteTo, r.End, r.CompleteTo)
	}
	if r.Refused != "" {
		return fmt.Errorf("nothing was changed: %s", r.Refused)
	}
	if e.ask.DryRun {
		fmt.Fprintln(out, "Nothing was changed.")
	}
	if e.ask.DryRun || e.yes {
		return nil
	}
	return term.RequireYes(in, out)
}
