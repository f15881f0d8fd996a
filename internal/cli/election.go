package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/util/english"
)

// electing is `trine stream elect`.
type electing struct {
	client *client
	ask    admin.Elect
	*remote.Changer

	replacedDisks bool // elect in all streams that lost their in-sync replicas with a disk
	waiting       bool // elect in all streams that wait for nodes that are down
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
			"  trine stream elect --replaced-disks\n" +
			"  trine stream elect --waiting --dry-run",
		Args: func(cmd *cobra.Command, args []string) error {
			if !e.replacedDisks && !e.waiting {
				return term.OneArg("a name from trine stream list", "kafka/greetings/0 --node 3")(cmd, args)
			}
			if e.waiting && (len(args) > 0 || node != 0 || e.JSON || e.replacedDisks) {
				return errors.New("--waiting cannot be combined with a queue or partition name, --node, --json or --replaced-disks")
			}
			if len(args) > 0 || node != 0 || e.JSON {
				return errors.New("--replaced-disks cannot be combined with a queue or partition name, --node or --json")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if e.replacedDisks || e.waiting {
				return e.electAll(cmd.InOrStdin(), cmd.OutOrStdout())
			}
			e.ask.Node = core.NodeID(node)
			return e.run(args[0])
		},
	}
	cmd.Flags().Int32Var(&node, "node", 0, "ID of the node whose replica becomes leader")
	cmd.Flags().BoolVar(&e.ask.Force, "force", false, "elect the replica even if other replicas may come back online or have more messages")
	e.Changer = c.Changer(cmd, remote.Destroys)
	cmd.Flags().BoolVar(&e.replacedDisks, "replaced-disks", false,
		"elect leaders for all queues and partitions whose in-sync replicas were on replaced disks (omit NAME)")
	cmd.Flags().BoolVar(&e.waiting, "waiting", false,
		"elect leaders for all queues and partitions that are waiting for nodes that are down (omit NAME)")
	return cmd
}

// candidates returns the streams that --waiting or --replaced-disks selects, each with the node to elect.
func (e *electing) candidates() (map[string]core.NodeID, error) {
	var h health.Report
	if err := e.client.Call("GET", "health", url.Values{"names": {"1000000"}}, nil, &h); err != nil {
		return nil, err
	}
	nodes := map[string]core.NodeID{}
	if e.replacedDisks {
		for _, s := range h.Stranded {
			nodes[s.Stream] = s.Node
		}
		return nodes, nil
	}
	if h.Old {
		return nil, errors.New("no changes were made: an election requires a majority of the nodes; see trine status")
	}
	for _, w := range h.Waiting {
		if w.Node == 0 {
			return nil, fmt.Errorf("no changes were made: %q: %s; try again", w.Stream, logsNotReported)
		}
		nodes[w.Stream] = w.Node
	}
	return nodes, nil
}

// electAll elects a leader for each of the candidates, after the operator has confirmed the loss.
func (e *electing) electAll(in io.Reader, out io.Writer) error {
	nodes, err := e.candidates()
	if err != nil {
		return err
	}
	awaited, source, lost := "a replaced disk", "remaining replica, or start empty", "the old disks"
	if e.waiting {
		awaited, source, lost = "a forced election", "running replica", "the nodes that are down"
	}
	if len(nodes) == 0 {
		fmt.Fprintf(out, "No queue or partition is waiting for %s.\n", awaited)
		return nil
	}
	fmt.Fprintf(out, "The following queues and partitions will resume from their most up-to-date %s.\n"+
		"Messages stored only on %s will be lost:\n", source, lost)
	names := slices.Sorted(maps.Keys(nodes))
	for _, name := range names {
		fmt.Fprintf(out, "  %q\n", name)
	}
	if e.DryRun {
		fmt.Fprintln(out, "Dry run: no changes were made.")
		return nil
	}
	if !e.Yes {
		if err := term.RequireYes(in, out); err != nil {
			return err
		}
		// A node may have returned during the prompt, and an election would discard its messages.
		nodes, err = e.candidates()
		if err != nil {
			return err
		}
	}
	elected := 0
	for _, name := range names {
		node, needed := nodes[name]
		if !needed {
			continue
		}
		ask := admin.Elect{Node: node, Force: node == 0}
		if err := e.client.Call("POST", "elect", url.Values{"name": {name}}, ask, &admin.Elected{}); err != nil {
			return fmt.Errorf("failed to elect a leader for %q; run the command again to continue: %w", name, err)
		}
		elected++
	}
	fmt.Fprintf(out, "Elected a leader for %s.\n", english.Count(elected, "queue or partition", "queues and partitions"))
	return nil
}

func (e *electing) run(name string) error {
	query := url.Values{"name": {name}}
	var known []health.Stream
	if err := e.client.Call("GET", "streams", query, nil, &known); err != nil {
		return err
	}
	var s admin.Elected
	if known[0].Mode == core.Majority(1).Mode() {
		e.Require(remote.RequiresYes)
		if e.DryRun && e.JSON { // unlike a plan, this has the offsets as numbers
			e.ask.DryRun = true
			if err := e.client.Call("POST", "elect", query, e.ask, &s); err != nil {
				return err
			}
			return term.PrintJSON(s)
		}
	} else if e.ask.Node == 0 {
		return errors.New("specify the node whose replica should become leader with --node")
	}
	e.Output = &s
	return e.Run(func(io.Writer) { _ = list([]health.Stream{s.Stream}) },
		remote.Request{Method: "POST", Path: "elect", Query: query, Body: e.ask, Result: &s})
}
