package queues

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	amqp "trine/internal/protocol/rabbitmq/interop"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

// detail is all about one queue.
type detail struct {
	queue
	Arguments  map[string]any `json:"arguments"`
	Members    []string       `json:"members"`
	Online     []string       `json:"online"`
	AutoDelete bool           `json:"auto_delete"`
	Durable    bool           `json:"durable"`
	Exclusive  bool           `json:"exclusive"`
	Who        []struct {
		Tag      string `json:"consumer_tag"`
		Prefetch int64  `json:"prefetch_count"`
		Active   *bool  `json:"active"`
		Channel  struct {
			Connection string `json:"connection_name"`
			Host       string `json:"peer_host"`
		} `json:"channel_details"`
	} `json:"consumer_details"`
	is monitor.Detail
}

func (c *commands) describe() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "describe NAME",
		Aliases: []string{"show"},
		Short:   "Show a queue's message counts, consumers, bindings and replicas",
		Example: "  trine queue describe orders",
		Args:    one("orders"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var raw json.RawMessage
			if err := c.Call(http.MethodGet, c.queuePath(args[0]), nil, nil, &raw); err != nil {
				return c.named(err, "queue", args[0])
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), raw)
			}
			var d detail
			if err := json.Unmarshal(raw, &d); err != nil {
				return err
			}
			var bound []binding
			if err := c.Call(http.MethodGet, c.queuePath(args[0], "bindings"), nil, nil, &bound); err != nil {
				return err
			}
			about := url.Values{"protocol": {string(amqp.Name)}, "vhost": {c.vhost}, "name": {args[0]}}
			if err := c.Call(http.MethodGet, "object", about, nil, &d.is); err != nil {
				return err
			}
			return d.print(cmd.OutOrStdout(), bound)
		},
		ValidArgsFunction: c.completeQueue(1),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON, with the fields of RabbitMQ's management API")
	return cmd
}

func (d *detail) print(w io.Writer, bound []binding) error {
	kind := d.Type + " queue"
	for _, is := range []struct {
		so   bool
		text string
	}{{!d.Durable, "transient"}, {d.Exclusive, "exclusive"}, {d.AutoDelete, "auto-delete"}} {
		if is.so {
			kind += ", " + is.text
		}
	}
	t := term.NewTable(w)
	t.Row("Name", d.Name)
	t.Row("Virtual host", d.VHost)
	t.Row("Type", kind)
	if d.is.SharedFrom != "" {
		t.Row("Shared from", d.is.SharedFrom)
	}
	t.Row("State", d.State)
	t.Row("Messages", d.messageCounts())
	t.Row("Messages/s", fmt.Sprintf("%v in, %v out, %v acknowledged", d.Stats.In, d.Stats.Out, d.Stats.Ack))
	if d.is.Why != "" {
		t.Row("Diagnosis", d.is.Why)
	}
	t.Row("Durability", d.is.Promise.String())
	t.Row("Replicas", term.Copies(d.is.Copies))
	t.TierRow(d.is.Tier)
	if parts := d.is.Parts; len(parts) == 1 && parts[0].Tier != nil {
		t.Row("First local offset", parts[0].Tier.FirstLocal)
	}
	if d.Policy != "" {
		t.Row("Policy", d.Policy)
	}
	for _, name := range slices.Sorted(maps.Keys(d.Arguments)) {
		t.Row("Argument", name+"="+term.Value(d.Arguments[name]))
	}
	for _, b := range bound {
		if b.Source != "" {
			t.Row("Bound to", fmt.Sprintf("exchange %s, key %s", term.Text(b.Source), term.Text(b.Key)))
		}
	}
	listed := map[string]bool{}
	for _, who := range d.Who {
		listed[who.Tag] = true
		text := fmt.Sprintf("%s from %s, prefetch %d", term.Text(who.Tag), term.Text(who.Channel.Connection), who.Prefetch)
		for i := range d.is.Consuming {
			if one := &d.is.Consuming[i]; one.Tag == who.Tag {
				text += fmt.Sprintf(", %s unacknowledged", english.Number(one.Unacked))
			}
		}
		if who.Active != nil && !*who.Active {
			text += ", standby"
		}
		t.Row("Consumer", text)
	}
	for _, one := range d.is.Consuming { // RabbitMQ's API omits consumers without a connection, such as trine consume
		if !listed[one.Tag] {
			t.Row("Consumer", fmt.Sprintf("%s on node %d, %s unacknowledged", term.Text(one.Tag), one.Node, english.Number(one.Unacked)))
		}
	}
	if len(d.Who) == 0 && len(d.is.Consuming) == 0 {
		t.Row("Consumer", "none")
	}
	for _, o := range d.is.StoredOffsets {
		t.Row("Stored offset", fmt.Sprintf("%s at %d, lag %s", term.Text(o.Name), o.Offset, english.Number(o.Lag)))
	}
	return t.End("")
}

// messageCounts returns the number of messages in each state.
func (d *detail) messageCounts() string {
	messages := fmt.Sprintf("%v ready, %v unacknowledged", known(d.Ready), known(d.Unacked))
	if d.Delayed > 0 {
		messages += fmt.Sprintf(", %s delayed", english.Number(d.Delayed))
	}
	if d.Dead > 0 {
		messages += ", " + term.Count(d.Dead, "waiting dead letter")
	}
	return messages
}

// known writes a number that may be unknown.
func known(n *int64) string {
	if n == nil {
		return "?"
	}
	return english.Number(*n)
}
