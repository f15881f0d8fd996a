package links

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/standby/driver"
)

const lostPath = driver.Path + "lost"

var errRejoinFirst = errors.New("the losses of the last promotion are not known until this cluster has rejoined; " +
	"run trine link rejoin first, or wait for it to complete")

func (c *commands) lost() *cobra.Command {
	cmd := &cobra.Command{Use: "lost", Short: "List, export or discard what a rejoin has set aside",
		Long: "List what this cluster had accepted as the primary, but the other cluster did not have when it was promoted.\n" +
			"Run this command on the former primary, after trine link rejoin. The messages stay on disk until you\n" +
			"discard them. Lost changes of queues, topics, users and topology are only listed; repeat them on the new\n" +
			"primary. Each promotion is a separate incident, which is identified by its term.",
		Example: "  trine link lost\n  trine link lost export orders > orders.jsonl",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			lost, err := c.getLost(cmd)
			switch {
			case lost == nil:
				return err
			case c.asJSON:
				return errors.Join(term.PrintJSON(lost), err)
			}
			return errors.Join(printLost(lost), err)
		},
	}
	cmd.PersistentFlags().Int64("term", 0, "term of the promotion, to select one incident (default: all)")
	cmd.AddCommand(c.exportLost(), c.discardLost())
	return cmd
}

// getLost returns what was lost in the incidents that --term selects. It returns an incomplete result together with
// errRejoinFirst, unless the user has selected an incident.
func (c *commands) getLost(cmd *cobra.Command) (*driver.Lost, error) {
	var lost driver.Lost
	if err := c.Call(http.MethodGet, lostPath, nil, nil, &lost); err != nil {
		return nil, err
	}
	if !cmd.Flags().Changed("term") {
		if lost.Incomplete {
			return &lost, errRejoinFirst
		}
		return &lost, nil
	}
	selected, _ := cmd.Flags().GetInt64("term") // the flag has this type
	lost.Messages = slices.DeleteFunc(lost.Messages, func(m driver.LostMessages) bool { return m.Term != selected })
	lost.Changes = slices.DeleteFunc(lost.Changes, func(l driver.LostChanges) bool { return l.Term != selected })
	if lost.Incomplete {
		term.Warn("%v", errRejoinFirst)
	}
	if len(lost.Messages)+len(lost.Changes) == 0 {
		return nil, fmt.Errorf("no lost messages or changes found for term %d; to list the terms, run trine link lost", selected)
	}
	return &lost, nil
}

func printLost(lost *driver.Lost) error {
	t := term.NewTable(term.Stdout, "QUEUE OR PARTITION", "MESSAGES", "OFFSETS", "TERM", "SET ASIDE")
	for _, m := range lost.Messages {
		t.Row(m.Description, countText(&m), fmt.Sprintf("%d-%d", m.From, m.End-1), fmt.Sprint(m.Term), timeText(m.At))
	}
	none := "No lost messages."
	if lost.Incomplete || lost.Promoted {
		none = "No lost messages are stored on this cluster."
	}
	err := t.End(none)
	if slices.ContainsFunc(lost.Messages, func(m driver.LostMessages) bool { return m.Expired > 0 }) {
		term.Println("\nExpired messages were deleted before this cluster was fenced, and cannot be exported.")
	}
	if slices.ContainsFunc(lost.Messages, func(m driver.LostMessages) bool { return m.Open > 0 }) {
		term.Println("\nTo export the messages of open transactions too, use --open-transactions.")
	}
	for _, changes := range lost.Changes {
		term.Printf("\nLost changes of term %d, found at %s:\n", changes.Term, timeText(changes.At))
		for _, change := range changes.Changes {
			printLostChange(&change)
		}
		if more := changes.Count - len(changes.Changes); more > 0 {
			term.Printf("  and up to %d more\n", more)
		}
	}
	if lost.Promoted {
		term.Println("\nThis cluster was promoted. For the losses of that promotion, run this command on the former primary.")
	}
	return err
}

// countText returns a text such as "12 (4 expired), and 2 in open transactions".
func countText(m *driver.LostMessages) string {
	text := fmt.Sprint(m.Count)
	if m.Estimated {
		text = "up to " + text
	}
	if m.Expired > 0 {
		text += fmt.Sprintf(" (%d expired)", m.Expired)
	}
	if m.Open > 0 {
		text += fmt.Sprintf(", and %d in open transactions", m.Open)
	}
	return text
}

func printLostChange(change *driver.LostChange) {
	verb := "created or changed"
	if change.Deleted {
		verb = "deleted"
	} else if change.Differs {
		verb = "has other settings on the primary"
	}
	term.Printf("  %s: %s\n", verb, term.Text(change.Description))
	for _, name := range slices.Sorted(maps.Keys(change.Settings)) {
		value, _ := json.Marshal(change.Settings[name]) // it was decoded from JSON
		term.Printf("      %s: %s\n", term.Text(name), term.Text(string(value)))
	}
}

// lostFilter selects the lost messages of one queue or topic.
type lostFilter struct{ protocol, vhost string }

func (f *lostFilter) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.protocol, "protocol", "", "protocol of the queue or topic, if the name is ambiguous: amqp, kafka or rocketmq")
	cmd.Flags().StringVar(&f.vhost, "vhost", "", "virtual host of the queue, if the name is ambiguous")
}

func (f *lostFilter) find(lost *driver.Lost, name string) ([]driver.LostMessages, error) {
	var found []driver.LostMessages
	var names []string
	for _, m := range lost.Messages {
		names = append(names, m.Name)
		if m.Name != name || cmp.Or(f.protocol, string(m.Protocol)) != string(m.Protocol) || cmp.Or(f.vhost, m.VHost) != m.VHost {
			continue
		}
		if len(found) > 0 && (found[0].Protocol != m.Protocol || found[0].VHost != m.VHost) {
			return nil, fmt.Errorf("%q matches both %s and %s; specify --protocol or --vhost", name, found[0].Description, m.Description)
		}
		if len(found) > 0 && found[0].Term != m.Term {
			return nil, fmt.Errorf("%q has lost messages from the promotions of term %d and term %d; select one with --term",
				name, found[0].Term, m.Term)
		}
		found = append(found, m)
	}
	if len(found) == 0 {
		return nil, term.MissingName(fmt.Sprintf("queue or topic %q with lost messages", name), name, slices.Compact(names))
	}
	return found, nil
}

func lostMessagesPath(m *driver.LostMessages) string {
	return fmt.Sprintf("%s/messages/%d", lostPath, m.ID)
}

func (c *commands) exportLost() *cobra.Command {
	var filter lostFilter
	var openTransactions bool
	cmd := &cobra.Command{Use: "export NAME", Short: "Print the lost messages of a queue or topic",
		Long: "Print the lost messages of the queue or topic NAME, in the format that trine produce --format json reads.\n" +
			"Acknowledged messages of a queue and aborted transactions are omitted. The messages are kept. For the messages\n" +
			"that waited in a delayed exchange, NAME is the exchange; publish them with trine produce --exchange.",
		Example: "  trine link lost export orders --context east > orders.jsonl\n" +
			"  trine produce orders --format json --context west < orders.jsonl",
		Args: term.OneArg("the name of a queue or topic", "orders"),
		RunE: func(cmd *cobra.Command, args []string) error {
			lost, err := c.getLost(cmd)
			if err != nil {
				return err
			}
			found, err := filter.find(lost, args[0])
			if err != nil {
				return err
			}
			for i := range found {
				if err := c.copyLost(&found[i], openTransactions); err != nil {
					return fmt.Errorf("the export is incomplete: %s: %w", found[i].Description, err)
				}
				if m := &found[i]; m.Expired > 0 {
					term.Warn("%s: %s expired before this cluster was fenced, and cannot be exported", m.Description,
						term.Count(m.Expired, "message"))
				}
			}
			return nil
		},
	}
	filter.flags(cmd)
	cmd.Flags().BoolVar(&openTransactions, "open-transactions", false, "include transactions that were neither committed nor aborted")
	return cmd
}

func (c *commands) copyLost(m *driver.LostMessages, openTransactions bool) error {
	query := url.Values{"open_transactions": {fmt.Sprint(openTransactions)}, "header_types": {"1"}}
	response, err := c.Send(context.Background(), &http.Client{}, http.MethodGet, lostMessagesPath(m), query, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	out := term.Stdout
	if file, redirected := term.Binary(); redirected {
		out = file
	}
	_, err = io.Copy(out, response.Body)
	return err
}

func (c *commands) discardLost() *cobra.Command {
	var filter lostFilter
	var all bool
	var ch *remote.Changer
	cmd := &cobra.Command{Use: "discard [NAME]", Short: "Delete lost messages permanently",
		Long: "Delete the lost messages of the queue or topic NAME permanently. With --all, delete all lost messages and\n" +
			"the list of lost changes.",
		Example: "  trine link lost discard orders\n  trine link lost discard --all",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (len(args) == 1) || all && filter != (lostFilter{}) {
				return errors.New("specify either the name of a queue or topic, or --all without --protocol and --vhost")
			}
			lost, err := c.getLost(cmd)
			if err == nil && !all {
				lost.Changes = nil
				lost.Messages, err = filter.find(lost, args[0])
			}
			if err != nil {
				return err
			}
			return discard(ch, lost)
		},
	}
	filter.flags(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "discard everything that was set aside")
	ch = c.Changer(cmd, remote.RequiresYes)
	return cmd
}

func discard(ch *remote.Changer, lost *driver.Lost) error {
	var requests []remote.Request
	var count int64
	for i := range lost.Messages {
		requests = append(requests, remote.Request{Method: http.MethodDelete, Path: lostMessagesPath(&lost.Messages[i])})
		count += lost.Messages[i].Count + lost.Messages[i].Open
	}
	for _, changes := range lost.Changes {
		requests = append(requests, remote.Request{Method: http.MethodDelete, Path: fmt.Sprintf("%s/changes/%d", lostPath, changes.Term)})
	}
	what := term.Count(count, "lost message")
	if len(lost.Changes) > 0 {
		what += " and the list of lost changes"
	}
	ch.Output = map[string]any{"discarded": count}
	return ch.Run(remote.Say("Discarded %s.", what), requests...)
}
