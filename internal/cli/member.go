package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
	"trine/internal/core"
)

// How often a node that is drained is looked at, and for how long nothing of it may move before the
// command says what cannot leave.
const (
	drainLook  = 500 * time.Millisecond
	drainStill = 6 * time.Second
)

// memberCommands are those that say who belongs to the cluster.
func memberCommands() []*cobra.Command {
	all := []*cobra.Command{nodeListCommand(), nodeDrainCommand(), nodeUndrainCommand(), nodeRemoveCommand()}
	return all
}

func nodeListCommand() *cobra.Command {
	var c client
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the nodes: which live, what they lead and store",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			all, err := c.members()
			if err != nil {
				return err
			}
			if asJSON {
				return term.PrintJSON(all)
			}
			t := tabwriter.NewWriter(term.Stdout, 0, 4, 2, ' ', 0)
			fmt.Fprintln(t, "NODE\tSTATE\tRELEASE\tLEADS\tCOPIES\tVOTES\tRACK\tADDRESS\tDISK")
			for _, n := range all {
				votes := "-"
				if n.Voter {
					votes = "yes"
				}
				state, disk := n.State, n.Disk
				if n.Since > 0 && state == "dead" {
					state += " since " + time.UnixMilli(int64(n.Since)).Format("15:04:05")
				}
				state += conditions(&n)
				if n.DiskShort {
					disk += " (hardly room)"
				}
				fmt.Fprintf(t, "%d\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\n", n.Node, state, cmp.Or(n.Release, "-"),
					*n.Streams, *n.Copies, votes, cmp.Or(n.Rack, "-"), cmp.Or(n.Addresses[admin.Name], "-"), disk)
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
	c.flags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return cmd
}

// members gives all nodes, also those that were removed, with what each has.
func (c *client) members() (all []admin.Node, err error) {
	err = c.call("GET", "nodes", url.Values{"all": {"1"}}, nil, &all)
	return all, err
}

// leave is what drain and remove have in common.
type leave struct {
	client
	fewer, force, asJSON bool
	node                 core.NodeID
	said                 string
}

const fewerHelp = "streams may be left with fewer copies than they ask for, where no other node can take one; " +
	"they get them back when a node joins"

func nodeDrainCommand() *cobra.Command {
	var l leave
	cmd := &cobra.Command{
		Use:   "drain N",
		Short: "Have leaderships, copies and votes leave a node",
		Long: "Have leaderships, then copies and votes leave node N, a few streams at a time. Clients stay\n" +
			"connected, and new streams avoid the node. The command ends when nothing is left there. Ctrl-C ends\n" +
			"only the watching: called again, the command goes on. trine node undrain N takes it back.\n\n" +
			"A copy stays if no other node can take it; the command then says which, and exits with 1.",
		Example: "  trine node drain 3 && trine node remove 3",
		Args:    term.OneArg("a node's number as `trine node list` shows it", "3"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := l.named(args[0]); err != nil {
				return err
			}
			return l.drain()
		},
	}
	l.flags(cmd)
	cmd.Flags().BoolVar(&l.fewer, "fewer-copies", false, fewerHelp)
	cmd.Flags().BoolVar(&l.asJSON, "json", false, "print what is left as JSON, a line at a time")
	return cmd
}

func nodeUndrainCommand() *cobra.Command {
	var l leave
	cmd := &cobra.Command{
		Use:   "undrain N",
		Short: "Use a node again that was drained",
		Long: "Use node N again. Copies that left it stay where they are; it gets its share of copies and\n" +
			"leaderships as a node does that joins.",
		Args: term.OneArg("a node's number as `trine node list` shows it", "3"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := l.named(args[0]); err != nil {
				return err
			}
			var left admin.Leaving
			if err := l.call("POST", "nodes/drain", nil, admin.Drain{Node: l.node, Back: true}, &left); err != nil {
				return err
			}
			if l.asJSON {
				return term.PrintJSON(left)
			}
			term.Printf("node %d is used again\n", l.node)
			return nil
		},
	}
	l.flags(cmd)
	cmd.Flags().BoolVar(&l.asJSON, "json", false, "print what the node has as JSON")
	return cmd
}

func nodeRemoveCommand() *cobra.Command {
	var l leave
	cmd := &cobra.Command{
		Use:   "remove N",
		Short: "Remove a node from the cluster for good",
		Long: "Remove node N from the cluster for good, with its copies, its votes and its name. A node that\n" +
			"lives is drained first; the copies that a dead one had are made on other nodes. Then it may be\n" +
			"stopped: it ends by itself. Its data directory is refused from then on; with an empty one a node\n" +
			"of the same number can join.\n\n" +
			"It is refused where data would be lost, and where streams would have fewer copies than they ask for.",
		Example: "  trine node remove 3",
		Args:    term.OneArg("a node's number as `trine node list` shows it", "3"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := l.named(args[0]); err != nil {
				return err
			}
			return l.remove()
		},
	}
	l.flags(cmd)
	cmd.Flags().BoolVar(&l.fewer, "fewer-copies", false, fewerHelp)
	cmd.Flags().BoolVar(&l.force, "force", false, "also where data is lost: what only this node had. Streams of "+
		"which it had the only copy begin anew, empty")
	cmd.Flags().BoolVar(&l.asJSON, "json", false, "print what is left as JSON, a line at a time")
	return cmd
}

func (l *leave) named(arg string) error {
	n, err := strconv.ParseInt(arg, 10, 32)
	if err != nil || n < 1 {
		return fmt.Errorf("%q is no node's number: trine node list shows them", arg)
	}
	l.node = core.NodeID(n)
	return nil
}

// drain has everything leave the node, and watches until nothing is left there.
func (l *leave) drain() error {
	var left admin.Leaving
	ask := admin.Drain{Node: l.node, FewerCopies: l.fewer || l.force}
	if err := l.call("POST", "nodes/drain", nil, ask, &left); err != nil {
		return err
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(stop)
	moved, answered := time.Now(), time.Now()
	for {
		l.say(&left)
		switch {
		case left.Empty:
			return nil
		case left.Copies > 0 && left.Held == left.Copies && time.Since(moved) > drainStill:
			return l.stuck(&left)
		}
		select {
		case <-stop:
			return fmt.Errorf("node %d is still being drained: call this again to watch, or trine node undrain %d to take it back",
				l.node, l.node)
		case <-time.After(drainLook):
		}
		next := admin.Leaving{}
		if err := l.call("GET", "nodes/leaving", url.Values{"node": {fmt.Sprint(l.node)}}, nil, &next); err != nil {
			if time.Since(answered) > time.Minute {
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

// drainProgressed reports whether replicas or leaderships moved. The size on disk does not count: it changes
// as long as clients write.
func drainProgressed(before, after *admin.Leaving) bool {
	return before.Copies != after.Copies || before.Leads != after.Leads || before.Held != after.Held ||
		before.Moving != after.Moving
}

// say prints what is left, where that has changed.
func (l *leave) say(left *admin.Leaving) {
	var text string
	switch {
	case left.Empty:
		text = fmt.Sprintf("node %d: nothing is left there", left.Node)
	case left.Copies == 0:
		text = fmt.Sprintf("node %d: no copy is left there; %d groups still count its vote", left.Node, left.Votes)
	default:
		text = fmt.Sprintf("node %d: %d streams left (it leads %d, %d are on their way", left.Node, left.Copies,
			left.Leads, left.Moving)
		if left.Held > 0 {
			text += fmt.Sprintf(", %d cannot leave", left.Held)
		}
		if text += ")"; left.Bytes > 0 {
			text += fmt.Sprintf(", %.1f MB", float64(left.Bytes)/1e6)
		}
	}
	if text == l.said {
		return
	}
	l.said = text
	if l.asJSON {
		_ = printLine(left)
	} else {
		term.Println(text)
	}
}

// stuck is the error that says which streams cannot leave, and what can be done about it.
func (l *leave) stuck(left *admin.Leaving) error {
	why := map[string][]string{}
	var order []string
	fewer, gone := false, false
	for _, s := range left.Stuck {
		if why[s.Why] == nil {
			order = append(order, s.Why)
		}
		why[s.Why] = append(why[s.Why], s.Stream)
		fewer = fewer || strings.HasPrefix(s.Why, "it asks for ")
		gone = gone || strings.HasPrefix(s.Why, "it waits for node ")
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d streams cannot leave node %d:", left.Held, left.Node)
	for _, w := range order {
		names := why[w]
		text := strings.Join(names[:min(len(names), 5)], ", ")
		if len(names) > 5 {
			text += fmt.Sprintf(" and %d more", len(names)-5)
		}
		fmt.Fprintf(&b, "\n  %s: %s", text, w)
	}
	b.WriteString("\nThe node stays drained. Add a node, and call this again")
	if fewer && !l.fewer {
		b.WriteString("; or let streams have fewer copies: --fewer-copies")
	}
	if gone {
		fmt.Fprintf(&b, "; or start the node that is waited for; if it is gone for good: trine node remove %d --force",
			left.Node)
	}
	fmt.Fprintf(&b, "; or take it back: trine node undrain %d", left.Node)
	return errors.New(b.String())
}

// remove drains the node and ends its membership.
func (l *leave) remove() error {
	all, err := l.members()
	if err != nil {
		return err
	}
	for _, n := range all {
		if n.Node == l.node && n.State == "removed" {
			term.Printf("node %d was removed already\n", l.node)
			return nil
		}
	}
	if err := l.drain(); err != nil && !l.force {
		return err
	}
	var left admin.Leaving
	if err := l.call("POST", "nodes/remove", nil, admin.Remove{Node: l.node, Force: l.force}, &left); err != nil {
		return err
	}
	if l.asJSON {
		return printLine(&left)
	}
	term.Printf("node %d is removed\n", l.node)
	return nil
}
