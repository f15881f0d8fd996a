package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/operation"
	"trine/internal/util/ctxtime"
	"trine/internal/util/english"
)

// How often a node that is drained is looked at, and for how long nothing of it may move before the
// command says what cannot leave.
const (
	drainLook  = 500 * time.Millisecond
	drainStill = 6 * time.Second
)

// forcedDrainWait is how long a forced removal waits without progress for a node that is down or has no replicas.
var forcedDrainWait = time.Minute

func nodeListCommand() *cobra.Command {
	var c client
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List nodes with their state and replica counts",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			all, err := c.members()
			if err != nil {
				return err
			}
			if asJSON {
				return term.PrintJSON(all)
			}
			t := term.Columns(term.Stdout)
			fmt.Fprintln(t, "NODE\tSTATE\tRELEASE\tLEADERS\tREPLICAS\tEVENT LOOPS\tVOTER\tRACK\tADDRESS\tDISK")
			for _, n := range all {
				votes := "-"
				if n.Voter {
					votes = "yes"
				}
				state, disk := n.Label(), n.Disk
				if n.Since > 0 && n.State == "dead" {
					state += " since " + time.UnixMilli(int64(n.Since)).Format("15:04:05")
				}
				state += conditions(&n)
				if n.DiskShort {
					disk += " (low space)"
				}
				loops := "-"
				if n.EventLoops > 0 {
					loops = fmt.Sprint(n.EventLoops)
				}
				fmt.Fprintf(t, "%d\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\t%s\n", n.Node, state, cmp.Or(n.Release, "-"),
					*n.Streams, *n.Copies, loops, votes, cmp.Or(n.Rack, "-"), cmp.Or(n.Addresses[admin.Name], admin.URL(n.Addresses), "-"), disk)
			}
			for i := range all {
				for _, cause := range all[i].Causes {
					if cause.Node == all[i].Node { // a broken link is listed at both of its ends
						fmt.Fprintln(t, term.Text(cause.Text))
					}
				}
			}
			return t.Flush()
		},
	}
	c.Flags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// members gives all nodes, also those that were removed, with what each has.
func (c *client) members() (all []health.Node, err error) {
	err = c.Call("GET", "nodes", url.Values{"all": {"1"}}, nil, &all)
	return all, err
}

// leave is what drain and remove have in common.
type leave struct {
	client
	*remote.Changer
	fewer, force bool
	node         core.NodeID
	said         string
}

const fewerHelp = "allow fewer replicas than the replication factor if no other node can host one; " +
	"missing replicas are recreated when a node joins"

func nodeDrainCommand() *cobra.Command {
	var l leave
	cmd := &cobra.Command{
		Use:   "drain N",
		Short: "Move all leaders, replicas and voter roles off a node",
		Long: "Move all leaders, replicas and voter roles off node N, a few at a time. Clients other than MQTT's stay\n" +
			"connected, and no new replicas are placed on the node.\n\n" +
			"The command waits until the node is empty. If you press Ctrl-C, the\n" +
			"drain continues; run the command again to watch its progress, or run trine node undrain N to cancel it.\n\n" +
			"If some replicas cannot be moved to another node, the command lists them and exits with code 1.",
		Example: "  trine node drain 3 && trine node remove 3",
	}
	cmd.Flags().BoolVar(&l.fewer, "fewer-replicas", false, fewerHelp)
	return l.command(cmd, remote.Destroys, func() error { return l.Run(nil, l.drainRequest(l.drain)) })
}

func nodeUndrainCommand() *cobra.Command {
	var l leave
	cmd := &cobra.Command{
		Use:   "undrain N",
		Short: "Return a drained node to service",
		Long: "Return node N to service. The cluster then rebalances replicas and leaders onto the node, as it does\n" +
			"for a new node. The node may not receive the same replicas that it had before the drain.",
	}
	return l.command(cmd, 0, func() error {
		l.Output = new(admin.Leaving)
		return l.Run(remote.Say("Returned node %d to service.", l.node),
			remote.Request{Method: "POST", Path: "nodes/drain", Body: admin.Drain{Node: l.node, Back: true}, Result: l.Output})
	})
}

func nodeRemoveCommand() *cobra.Command {
	var l leave
	cmd := &cobra.Command{
		Use:   "remove N",
		Short: "Permanently remove a node from the cluster",
		Long: "Permanently remove node N from the cluster. A running node is drained first and then shuts itself down.\n" +
			"The replicas of a failed node are recreated on other nodes.\n\n" +
			"The removed node's data directory cannot be used again. A node with the same ID can join the cluster\n" +
			"with an empty data directory.\n\n" +
			"The command fails if removing the node would lose data or leave too few nodes for the replication factor\n" +
			"of a queue or topic.",
		Example: "  trine node remove 3",
	}
	cmd.Flags().BoolVar(&l.fewer, "fewer-replicas", false, fewerHelp)
	cmd.Flags().BoolVar(&l.force, "force", false, "remove the node even if data is lost; queues and partitions "+
		"whose only replica was on it are recreated empty")
	return l.command(cmd, remote.Deletes, l.planRemoval)
}

// command completes a command whose only argument is a node ID. The command sets l.node, and calls run.
func (l *leave) command(cmd *cobra.Command, traits remote.Trait, run func() error) *cobra.Command {
	l.Flags(cmd)
	l.Changer = l.client.Changer(cmd, traits)
	if traits != 0 {
		cmd.Flag("json").Usage = "output progress as JSON, one object per line"
	}
	cmd.Args = term.OneArg("a node ID from trine node list", "3")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		n, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || n < 1 {
			return fmt.Errorf("invalid node ID %q; run trine node list to see the IDs", args[0])
		}
		l.node = core.NodeID(n)
		return run()
	}
	return cmd
}

// drainRequest returns a request that is planned as a drain, and applied by a procedure that begins with one.
func (l *leave) drainRequest(procedure func() error) remote.Request {
	return remote.Request{Method: "POST", Path: "nodes/drain", Body: admin.Drain{Node: l.node, FewerCopies: l.fewer || l.force},
		Send: func(url.Values) error { return procedure() }}
}

// drain has everything leave the node, and watches until nothing is left there.
func (l *leave) drain() error {
	var left admin.Leaving
	ask := admin.Drain{Node: l.node, FewerCopies: l.fewer || l.force}
	if err := l.Call("POST", "nodes/drain", nil, ask, &left); err != nil {
		return err
	}
	ctx, stop := term.UntilInterrupted()
	defer stop()
	moved, answered := time.Now(), time.Now()
	for {
		if left.State == "alive" {
			return fmt.Errorf("node %d: %w", l.node, errDrainCanceled)
		}
		l.say(&left)
		switch {
		case left.Empty:
			return nil
		case left.Copies > 0 && left.Held == left.Copies && time.Since(moved) > drainStill:
			return l.stuck(&left)
		case l.force && (left.Copies == 0 || left.State == "dead") && time.Since(moved) > forcedDrainWait:
			return nil // no data can be moved off the node, and a group that has lost its majority never finishes
		}
		if ctxtime.Sleep(ctx, drainLook) != nil {
			return drainInterruptedError{l.node}
		}
		next := admin.Leaving{}
		err := l.Call("GET", "nodes/leaving", url.Values{"node": {fmt.Sprint(l.node)}}, nil, &next)
		if ctx.Err() != nil {
			return drainInterruptedError{l.node}
		}
		if err != nil {
			if time.Since(answered) > time.Minute || remote.PasswordRefused(err) {
				return err
			}
			fmt.Fprintln(term.Stderr, "trine:", err) // the node that is asked may be electing
			continue
		}
		if answered = time.Now(); drainProgressed(&left, &next) {
			moved = answered
		}
		left = next
	}
}

var errDrainCanceled = errors.New("the drain was canceled with trine node undrain")

// drainBlockedError is returned if none of the remaining replicas can be moved.
type drainBlockedError struct{ error }

// drainInterruptedError is returned if the user stops waiting for a drain.
type drainInterruptedError struct{ node core.NodeID }

func (e drainInterruptedError) Error() string {
	return fmt.Sprintf("node %d is still draining; run this command again to watch, or trine node undrain %[1]d to cancel", e.node)
}

// drainProgressed reports whether replicas, leaderships or votes moved. The size on disk does not count: it changes
// as long as clients write.
func drainProgressed(before, after *admin.Leaving) bool {
	return before.Copies != after.Copies || before.Leads != after.Leads || before.Held != after.Held ||
		before.Moving != after.Moving || before.Votes != after.Votes
}

// say prints what is left, where that has changed.
func (l *leave) say(left *admin.Leaving) {
	var text string
	switch {
	case left.Empty:
		text = fmt.Sprintf("node %d: drained", left.Node)
	case left.Copies == 0:
		text = fmt.Sprintf("node %d: no replicas remaining; still a voter in %s", left.Node, english.Count(left.Votes, "replication group"))
	default:
		text = fmt.Sprintf("node %d: %s remaining (%d leading, %d moving", left.Node, english.Count(left.Copies, "replica"),
			left.Leads, left.Moving)
		if left.Held > 0 {
			text += fmt.Sprintf(", %d blocked", left.Held)
		}
		if text += ")"; left.Bytes > 0 {
			text += fmt.Sprintf(", %.1f MB", float64(left.Bytes)/1e6)
		}
	}
	if text == l.said {
		return
	}
	l.said = text
	if l.JSON {
		_ = printLine(left)
	} else {
		term.Println(text)
	}
}

// stuck is the error that says which streams cannot leave, and what can be done about it.
func (l *leave) stuck(left *admin.Leaving) error {
	why := map[string][]string{}
	var order []string
	fewer, gone, space, otherReason := false, false, false, len(left.Stuck) == 0
	for _, s := range left.Stuck {
		if why[s.Why] == nil {
			order = append(order, s.Why)
		}
		why[s.Why] = append(why[s.Why], s.Stream)
		space = space || strings.HasPrefix(s.Why, "not enough disk space")
		fewer = fewer || strings.HasPrefix(s.Why, "replication factor is ")
		waits := strings.HasPrefix(s.Why, "waiting for node ")
		gone, otherReason = gone || waits, otherReason || !waits
	}
	var b strings.Builder
	fmt.Fprintf(&b, "cannot move %s off node %d:", english.Count(left.Held, "replica"), left.Node)
	for _, w := range order {
		names := why[w]
		text := strings.Join(names[:min(len(names), 5)], ", ")
		if len(names) > 5 {
			text += fmt.Sprintf(" and %d more", len(names)-5)
		}
		fmt.Fprintf(&b, "\n  %s: %s", text, w)
	}
	if unlisted := left.Held - len(left.Stuck); unlisted > 0 {
		fmt.Fprintf(&b, "\n  and %d more, whose reasons are not listed", unlisted)
	}
	b.WriteString("\nThe node is still draining. Options:")
	if otherReason {
		b.WriteString("\n  - add a node and run this command again")
	}
	if space {
		b.WriteString("\n  - free up that space and run this command again")
	}
	if fewer && !l.fewer {
		b.WriteString("\n  - accept fewer replicas with --fewer-replicas")
	}
	if gone {
		fmt.Fprintf(&b, "\n  - start the unavailable node or, if it is permanently lost, run trine node remove %d --force",
			left.Node)
	}
	fmt.Fprintf(&b, "\n  - cancel with trine node undrain %d", left.Node)
	return drainBlockedError{errors.New(b.String())}
}

// planRemoval plans and runs remove.
func (l *leave) planRemoval() error {
	all, err := l.members()
	if err != nil {
		return err
	}
	hasData := false
	for _, n := range all {
		hasData = hasData || n.Node == l.node && n.State != "dead" && !n.Witness
		if n.Node == l.node && n.State == "removed" {
			term.Printf("Node %d has already been removed.\n", l.node)
			return nil
		}
	}
	request := l.drainRequest(func() error { return l.remove(hasData) })
	if l.force && !hasData { // nothing can be moved first, so the node knows what will be lost
		request.Path, request.Body = "nodes/remove", admin.Remove{Node: l.node, Force: true}
	} else {
		l.Later = []operation.Change{{Action: operation.Delete, Kind: "node", Name: fmt.Sprint(l.node), Uncounted: l.force,
			Text: fmt.Sprintf("Remove node %d permanently", l.node)}}
	}
	return l.Run(nil, request)
}

// remove drains the node and ends its membership.
func (l *leave) remove(hasData bool) error {
	drainErr := l.drain()
	switch {
	case drainErr == nil:
	case !l.force || errors.As(drainErr, new(drainInterruptedError)) || errors.Is(drainErr, errDrainCanceled):
		return drainErr
	case hasData && !errors.As(drainErr, new(drainBlockedError)): // after a timeout, for example, the data can still be moved
		return drainErr
	}
	var left admin.Leaving
	if err := l.Call("POST", "nodes/remove", nil, admin.Remove{Node: l.node, Force: l.force}, &left); err != nil {
		return err
	}
	if l.JSON {
		return printLine(&left)
	}
	term.Printf("Removed node %d.\n", l.node)
	if drainErr != nil {
		term.Warn("the replicas that could not be moved were discarded; trine events --kind loss names any queue or topic that lost messages")
	}
	return nil
}
