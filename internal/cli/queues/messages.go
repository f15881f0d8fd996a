package queues

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

// publishing is a message and where it goes.
type publishing struct {
	exchange, key string
	properties    []string
	headers       []string
}

func (p *publishing) flags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&p.properties, "property", nil, "message property as NAME=VALUE, such as content_type=text/plain (repeatable)")
	cmd.Flags().StringArrayVar(&p.headers, "header", nil, "message header as NAME=VALUE (repeatable)")
}

// send publishes, and reports whether a queue took the message.
func (c *commands) send(p *publishing, message []byte) error {
	properties := arguments{given: p.properties}
	if len(p.headers) > 0 {
		if _, ok := properties.values()["headers"]; ok {
			term.Warn("--property headers has no effect with --header")
		}
		properties.set("headers", (&arguments{given: p.headers}).values())
	}
	set := properties.values()
	if _, given := set["delivery_mode"]; !given {
		set["delivery_mode"] = 2 // it outlives its node
	}
	body := map[string]any{"properties": set, "routing_key": p.key, "payload": string(message),
		"payload_encoding": "string"}
	if !utf8.Valid(message) {
		body["payload"], body["payload_encoding"] = base64.StdEncoding.EncodeToString(message), "base64"
	}
	var answer struct{ Routed bool }
	if err := c.Call(http.MethodPost, remote.Rabbit("exchanges", c.vhost, p.exchange, "publish"), nil, body,
		&answer); err != nil {
		if strings.Contains(err.Error(), "Check queue limits") { // RabbitMQ's text for any rejection
			return fmt.Errorf("%w A node may also be down, or low on memory or disk space; run trine status", err)
		}
		return c.named(err, "exchange", p.exchange)
	}
	if !answer.Routed {
		return fmt.Errorf("message was not routed: no binding of exchange %q matches it (routing key %q)", p.exchange, p.key)
	}
	return nil
}

func (c *commands) publish() *cobra.Command {
	p := &publishing{exchange: "amq.default"}
	cmd := &cobra.Command{
		Use:   "publish NAME [BODY|-]",
		Short: "Publish a message to a queue",
		Long: "Publish a message to a queue. If BODY is omitted or is -, the body is read from standard input.\n" +
			"To send each line as a separate message, use trine produce.",
		Example: "  trine queue publish orders '{\"id\": 1}' --property content_type=application/json\n" +
			"  trine queue publish orders < message",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			message, err := body(args[1:])
			if err != nil {
				return err
			}
			p.key = args[0]
			var q queue // or else the message would be lost
			if err := c.Call(http.MethodGet, c.queuePath(args[0]), nil, nil, &q); err != nil {
				return c.named(err, "queue", args[0])
			}
			if err := c.send(p, message); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Published to queue %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.completeQueue(1),
	}
	p.flags(cmd)
	return cmd
}

// message is what the API gives of one.
type message struct {
	Payload     string     `json:"payload"`
	Encoding    string     `json:"payload_encoding"`
	Exchange    string     `json:"exchange"`
	Key         string     `json:"routing_key"`
	Redelivered bool       `json:"redelivered"`
	Remaining   int64      `json:"message_count"`
	Properties  properties `json:"properties"`
}

// properties are a message's AMQP properties.
type properties map[string]any

// UnmarshalJSON also accepts an empty array, which RabbitMQ's API returns for a message without properties.
func (p *properties) UnmarshalJSON(b []byte) error {
	if string(b) == "[]" {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber() // a float64 would round large IDs
	return d.Decode((*map[string]any)(p))
}

func (c *commands) get() *cobra.Command {
	var count int
	var take, asJSON, plain bool
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Get messages from a queue and requeue them",
		Long: "Get messages from the head of a queue. By default, the messages are then requeued and marked as\n" +
			"redelivered, which does not count toward a delivery limit. Use --take to remove them instead.\n" +
			"While the command runs, these messages are not delivered to consumers.\n" +
			"To look at messages without affecting them, use trine consume --peek.",
		Example: "  trine queue get orders --count 5\n  trine queue get orders --take --body > message",
		Args:    one("orders"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ask := map[string]any{"count": count, "ackmode": "ack_requeue_true", "encoding": "auto"}
			if take {
				ask["ackmode"] = "ack_requeue_false"
			}
			if asJSON {
				all := []properties{} // objects that keep the digits of large numbers
				if err := c.Call(http.MethodPost, c.queuePath(args[0], "get"), nil, ask, &all); err != nil {
					return c.getError(err, args[0])
				}
				return term.JSON(cmd.OutOrStdout(), all)
			}
			var all []message
			if err := c.Call(http.MethodPost, c.queuePath(args[0], "get"), nil, ask, &all); err != nil {
				return c.getError(err, args[0])
			}
			if len(all) == 0 {
				return fmt.Errorf("queue %q has no ready messages", args[0])
			}
			for i := range all {
				if err := all[i].print(cmd.OutOrStdout(), plain); err != nil {
					return err
				}
			}
			return nil
		},
		ValidArgsFunction: c.completeQueue(1),
	}
	cmd.Flags().IntVarP(&count, "count", "n", 1, "maximum number of messages to get")
	cmd.Flags().BoolVar(&take, "take", false, "remove the messages instead of requeuing them")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	cmd.Flags().BoolVar(&plain, "body", false, "print only the message bodies (raw to a file or pipe, escaped on a terminal)")
	return cmd
}

// getError explains why messages could not be taken from a queue.
func (c *commands) getError(err error, name string) error {
	var q struct{ Type string }
	if c.Call(http.MethodGet, c.queuePath(name), nil, nil, &q) == nil && q.Type == "stream" {
		return fmt.Errorf("queue %q is a stream queue, which is read by offset; use trine consume instead", name)
	}
	return c.named(err, "queue", name)
}

func (m *message) print(w io.Writer, plain bool) error {
	body := []byte(m.Payload)
	if m.Encoding == "base64" {
		var err error
		if body, err = base64.StdEncoding.DecodeString(m.Payload); err != nil {
			return err
		}
	}
	if plain {
		if out, redirected := term.Binary(); redirected {
			w = out
		}
		_, err := w.Write(body)
		return err
	}
	from := "from the default exchange"
	if m.Exchange != "" {
		from = fmt.Sprintf("from exchange %s, key %s", term.Text(m.Exchange), term.Text(m.Key))
	}
	if m.Redelivered {
		from += ", redelivered"
	}
	fmt.Fprintf(w, "%s; %s remaining\n", from, term.Count(m.Remaining, "message"))
	for _, name := range slices.Sorted(maps.Keys(m.Properties)) {
		fmt.Fprintf(w, "  %s: %s\n", term.Text(name), term.Value(m.Properties[name]))
	}
	_, err := fmt.Fprintf(w, "%s\n", shown(body))
	return err
}

// shown gives a body for a terminal: text with its lines, anything else escaped.
func shown(body []byte) string {
	lines := strings.Split(strings.ReplaceAll(string(body), "\t", "    "), "\n")
	for i, line := range lines {
		lines[i] = term.Text(line)
	}
	return strings.Join(lines, "\n")
}
