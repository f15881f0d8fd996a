package cli

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/replicas"
	"trine/internal/util/ctxtime"
	"trine/internal/util/english"
)

const (
	replicasPath = "cluster/replicas"

	replicasPoll     = 500 * time.Millisecond
	replicasReport   = 2 * time.Second // between two lines of progress
	replicasBlocked  = 5 * time.Second // for which a lack of space must last; the planner checks it every two seconds
	replicasPatience = time.Minute     // with a node that does not respond
)

func (c *client) replicasCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "replicas [1|3]",
		Short: "Show or set the default number of replicas",
		Long: "Show or set how many replicas durable queues, Kafka topics and RocketMQ brokers have by default.\n\n" +
			"With 3, which is the default, they survive the failure of any one node. An explicit argument, policy or broker\n" +
			"mode takes precedence. The setting is also the minimum for the topics that Kafka clients create.\n" +
			"Exclusive and transient queues stay on one node.\n\n" +
			"A change also applies to existing queues and topics, while clients are connected. The command first shows what\n" +
			"it will copy, and then waits until that is done. If you interrupt it, the cluster continues.\n\n" +
			"Replicas that do not fit on the disks wait. The command then says how much space is missing, and fails.",
		Example: "  trine cluster replicas\n  trine cluster replicas 3",
		Args:    cobra.MaximumNArgs(1),
	}
	ch := c.Changer(cmd, remote.Destroys)
	show := func(v *admin.Replicas, err error) error {
		switch {
		case err != nil:
			return err
		case ch.JSON:
			return term.PrintJSON(v)
		}
		return printReplicas(v)
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		want, err := parseReplicas(args)
		if err != nil {
			return err
		} else if want == 0 {
			return show(c.defaultReplicas())
		}
		body := admin.SetReplicas{Replicas: want}
		ch.AlwaysAsks = true // copying everything can take long
		return ch.Run(nil, remote.Request{Method: "PUT", Path: replicasPath, Body: body, Send: func(query url.Values) error {
			if len(ch.Plan.Changes) > 0 && (ch.Yes || !term.Asked()) {
				fmt.Fprintln(term.Stderr, ch.Plan.Changes[0].Text)
			}
			v := new(admin.Replicas)
			if err := c.Call("PUT", replicasPath, query, body, v); err != nil {
				return err
			}
			return show(c.awaitReplicas(v))
		}})
	}
	return cmd
}

// parseReplicas returns the requested setting, or 0 if there is none.
func parseReplicas(args []string) (int, error) {
	if len(args) == 0 {
		return 0, nil
	}
	n, _ := strconv.Atoi(args[0])
	if err := replicas.Check(n); err != nil {
		return 0, fmt.Errorf("invalid number of replicas %q: %w", args[0], err)
	}
	return n, nil
}

func (c *client) defaultReplicas() (*admin.Replicas, error) {
	v := new(admin.Replicas)
	return v, c.Call("GET", replicasPath, nil, nil, v)
}

func (c *client) awaitReplicas(v *admin.Replicas) (*admin.Replicas, error) {
	ctx, cancel := term.UntilInterrupted()
	defer cancel()
	var last string
	var printed time.Time
	for answered, advanced := time.Now(), time.Now(); ; {
		remaining, _ := v.ListSubjects(func(s *replicas.Counts) int { return s.Changing })
		if remaining == "" {
			return v, nil
		}
		if v.Waiting == "" || v.Copying > 0 {
			advanced = time.Now()
		} else if time.Since(advanced) > replicasBlocked {
			return nil, fmt.Errorf("%s with trine cluster replicas 1; otherwise, it continues when there is enough space", term.Text(v.Waiting))
		}
		progress := strings.TrimSpace("Remaining: " + remaining + ". " + unusableNodes(v))
		if progress != last && time.Since(printed) >= replicasReport {
			fmt.Fprintln(term.Stderr, progress)
			last, printed = progress, time.Now()
		}
		if ctxtime.Sleep(ctx, replicasPoll) != nil {
			return nil, errors.New("interrupted; the change continues, and trine cluster replicas shows its progress")
		}
		next, err := c.defaultReplicas()
		switch {
		case err == nil:
			v, answered = next, time.Now()
		case time.Since(answered) > replicasPatience || remote.PasswordRefused(err):
			return nil, fmt.Errorf("the change continues, but its progress is unknown: %w", err)
		}
	}
}

// unusableNodes returns a sentence about the nodes for which a change may have to wait, or "".
func unusableNodes(v *admin.Replicas) string {
	n := v.Nodes - v.UsableNodes
	if n == 0 {
		return ""
	}
	return english.Count(n, "node is", "nodes are") + " down or drained, so some replicas may have to wait (see trine status)."
}

func printReplicas(v *admin.Replicas) error {
	term.Printf("The default number of replicas is %d.\n", v.Replicas)
	if v.Replicas > 1 && v.Nodes == 1 {
		term.Println("The cluster has one node that stores messages. Further replicas are created when you add nodes.")
	} else if note := unusableNodes(v); note != "" && v.Replicas > 1 {
		term.Println(note)
	}
	if v.Waiting != "" {
		term.Warn("%s", term.Text(v.Waiting))
	}
	t := term.NewTable(term.Stdout, "\nKIND", "ONE REPLICA", "CHANGING", "REPLICATED", "UNREPLICATED SIZE")
	for _, s := range v.Subjects {
		t.Row(s.Subject, s.Single, s.Changing, s.Replicated, term.Size(&s.Bytes))
	}
	if err := t.End(""); err != nil {
		return err
	}
	if explicit, _ := v.ListSubjects(func(s *replicas.Counts) int { return s.Explicit }); explicit != "" {
		term.Printf("\nExplicitly configured with one replica: %s (see trine status --at-risk).\n", explicit)
	}
	return nil
}
