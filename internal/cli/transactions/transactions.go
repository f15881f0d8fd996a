package transactions

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop"
	"trine/internal/service/monitor"
)

type commands struct {
	remote.Client
	protocol string
}

// Transaction returns `trine transaction`.
func Transaction() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "transaction", Aliases: []string{"transactions", "txn"},
		Short:   "List and abort open Kafka and RocketMQ transactions",
		Example: "  trine transaction list\n  trine transaction abort payments-1"}
	c.Flags(cmd)
	term.TopicProtocolVar(cmd, &c.protocol, "protocol of the transactions: %s")
	cmd.AddCommand(c.list(), c.describe(), c.abort())
	return cmd
}

// find returns the transactions that match the filters in q, the oldest first.
func (c *commands) find(q url.Values) ([]monitor.Transaction, error) {
	if err := term.CheckTopicProtocol(c.protocol); err != nil {
		return nil, err
	}
	q.Set("protocol", c.protocol)
	maps.DeleteFunc(q, func(_ string, values []string) bool { return len(values) == 0 || values[0] == "" })
	q.Set("page_size", "500")
	q.Set("fresh", "1")
	all := []monitor.Transaction{}
	for number := 1; ; number++ {
		var page monitor.TransactionPage
		q.Set("page", strconv.Itoa(number))
		if err := c.Call(http.MethodGet, "transactions", q, nil, &page); err != nil {
			return nil, err
		}
		q.Del("fresh") // further pages come from the same list
		if all = append(all, page.Items...); number < page.Pages {
			continue
		}
		if page.Incomplete {
			term.Warn("some transactions may be missing: a node or coordinator did not respond, or a broker has too many to list")
		}
		return all, nil
	}
}

// one returns the transaction with an ID. If a RocketMQ message was sent twice, that is the older copy.
func (c *commands) one(id string) (*monitor.Transaction, error) {
	found, err := c.find(url.Values{"id": {id}})
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, fmt.Errorf("no open transaction has the ID %q; see trine transaction list", id)
	case slices.ContainsFunc(found, func(t monitor.Transaction) bool { return t.Protocol != found[0].Protocol }):
		return nil, fmt.Errorf("transaction %q exists in both Kafka and RocketMQ; select one with --protocol", id)
	}
	return &found[0], nil
}

func (c *commands) complete(_ *cobra.Command, args []string, _ string) (ids []cobra.Completion, _ cobra.ShellCompDirective) {
	c.HTTP.Timeout = 2 * time.Second
	var page monitor.TransactionPage
	if len(args) == 0 && c.Call(http.MethodGet, "transactions", nil, nil, &page) == nil {
		for _, t := range page.Items {
			ids = append(ids, t.ID)
		}
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}

func timeout(t *monitor.Transaction) any {
	if t.TimeoutMs == 0 {
		return nil
	}
	return term.Age(&t.TimeoutMs)
}

func topics(t *monitor.Transaction) string {
	var names []string
	for _, p := range t.Partitions {
		names = append(names, p.Topic)
	}
	return strings.Join(slices.Compact(names), ", ")
}

func blocked(t *monitor.Transaction) string {
	var names []string
	for _, g := range t.Blocks {
		names = append(names, g.Name)
	}
	return strings.Join(names, ", ")
}

var states = []string{monitor.TransactionOpen, monitor.TransactionCommitting, monitor.TransactionAborting, monitor.TransactionHanging}

func (c *commands) list() *cobra.Command {
	var state string
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List open transactions and the consumer groups that they block",
		Long: "List Kafka's open transactions and RocketMQ's pending half messages, the oldest first. FILTER selects\n" +
			"transactions whose ID contains it. The states are:\n\n" +
			"  open        the producer has neither committed nor aborted it\n" +
			"  committing  it is committed, but some partitions do not have its marker yet\n" +
			"  aborting    it is aborted, but some partitions do not have its marker yet\n" +
			"  hanging     it is open in a partition, but no coordinator knows it\n\n" +
			"BLOCKS lists the groups that wait for a transaction that is at least 10 seconds old.",
		Example: "  trine transaction list\n  trine transaction list --state hanging",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVar(&state, "state", "", "state of the transactions to list: "+interop.Words(states, "or"))
	term.Offer(cmd, "state", states...)
	fetch := func(args []string) ([]monitor.Transaction, error) {
		if state != "" && !slices.Contains(states, state) {
			return nil, fmt.Errorf("invalid --state %q (use %s)", state, interop.Words(states, "or"))
		}
		return c.find(url.Values{"name": args, "state": {state}})
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []monitor.Transaction) error {
		table := term.NewTable(w, "PROTOCOL", "ID", "STATE", "AGE", "TIMEOUT", "PARTITIONS", "TOPICS", "BLOCKS")
		for _, t := range all {
			table.Row(t.Protocol, t.ID, t.State, term.Age(&t.AgeMs), timeout(&t), len(t.Partitions), topics(&t), blocked(&t))
		}
		if len(all) == 0 && remote.Forbidden(c.Call(http.MethodGet, "cluster", nil, nil, nil)) {
			return table.End("No open transactions that this user may see. The monitoring tag shows all of them.")
		}
		return table.End("No open transactions.")
	})
}

func (c *commands) describe() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "describe ID",
		Aliases:           []string{"show"},
		Short:             "Show an open transaction's producer and partitions",
		Example:           "  trine transaction describe payments-1",
		Args:              term.OneArg("a transaction ID", "payments-1"),
		ValidArgsFunction: c.complete,
	}
	fetch := func(args []string) (*monitor.Transaction, error) { return c.one(args[0]) }
	return term.Show(cmd, fetch, print)
}

func print(w io.Writer, t *monitor.Transaction) error {
	table := term.NewTable(w)
	table.Row("ID", t.ID)
	table.Row("Protocol", t.Protocol)
	table.Row("State", t.State)
	table.Row("Age", term.Age(&t.AgeMs))
	if t.Producer != nil {
		table.Row("Timeout", timeout(t))
		table.Row("Producer", fmt.Sprintf("ID %d, epoch %d", t.Producer.ID, t.Producer.Epoch))
		table.Row("Blocks", blocked(t))
	} else {
		table.Row("Producer group", t.Group)
		table.Row("Status checks", term.Known(t.Checks))
	}
	table.Row("Node", int(t.Node))
	if err := table.End(""); err != nil {
		return err
	}
	fmt.Fprintln(w)
	table = term.NewTable(w, "TOPIC", "PARTITION", "FIRST OFFSET")
	for _, p := range t.Partitions {
		table.Row(p.Topic, strings.TrimSpace(p.Broker+" "+strconv.Itoa(p.Partition)), term.Offset(p.FirstOffset))
	}
	return table.End("No partitions.")
}

func (c *commands) abort() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "abort ID",
		Short: "Abort an open transaction",
		Long: "Abort an open transaction, so that the consumers that wait for it continue.\n\n" +
			"A Kafka transaction is aborted by its coordinator, as if it had timed out: its records are discarded, and its\n" +
			"producer is fenced. A transaction that is already committing is never aborted.\n\n" +
			"A RocketMQ half message moves to TRANS_CHECK_MAX_TIME_TOPIC, as after its last status check. RocketMQ cannot\n" +
			"fence a producer, so the message is still delivered if its producer commits it later.",
		Example:           "  trine transaction abort payments-1",
		Args:              term.OneArg("a transaction ID", "payments-1"),
		ValidArgsFunction: c.complete,
	}
	change := c.Changer(cmd, remote.RequiresYes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		t, err := c.one(args[0])
		if err != nil {
			return err
		}
		q := url.Values{"protocol": {string(t.Protocol)}, "id": {t.ID}, "started": {strconv.FormatInt(t.Started, 10)}}
		return change.Run(remote.Say("Aborted transaction %q.", t.ID), remote.Request{Method: http.MethodDelete, Path: "transaction", Query: q})
	}
	return cmd
}
