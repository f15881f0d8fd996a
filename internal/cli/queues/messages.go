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

	"trine/internal/cli/messages"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/bulk"
)

func (c *commands) publish() *cobra.Command {
	return messages.Publish(&cobra.Command{
		Use:   "publish NAME [BODY|-]",
		Short: "Publish a message to a queue",
		Long: "Publish a message to a queue. If BODY is omitted or is -, the body is read from standard input.\n" +
			"To send each line as a separate message, use trine produce.",
		Example: "  trine queue publish orders '{\"id\": 1}' --property content_type=application/json\n" +
			"  trine queue publish orders < message",
		ValidArgsFunction: c.completeQueue(1),
	}, &c.Client, &c.vhost, bulk.Queue)
}

func (c *commands) publishTo() *cobra.Command {
	return messages.Publish(&cobra.Command{
		Use:               "publish EXCHANGE [BODY|-]",
		Short:             "Publish a message to an exchange",
		Example:           "  trine exchange publish events '{\"id\": 1}' --key order.new",
		ValidArgsFunction: c.Complete(1, func() string { return remote.Rabbit("exchanges", c.vhost) }),
	}, &c.Client, &c.vhost, bulk.Exchange)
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
			"redelivered, which does not count toward a delivery limit. With --take, they are removed instead,\n" +
			"after they have been flushed to a file, or read by the next program in a pipe.\n" +
			"While the command runs, these messages are not delivered to consumers.\n" +
			"To look at messages without affecting them, use trine consume --peek.",
		Example: "  trine queue get orders --count 5\n  trine queue get orders --take --body > message",
		Args:    one("orders"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if count < 1 {
				return fmt.Errorf("invalid --count %d: must be positive", count)
			}
			if take {
				return c.take(args[0], count, asJSON, plain)
			}
			ask := map[string]any{"count": count, "ackmode": "ack_requeue_true", "encoding": "auto"}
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
				return noMessages(args[0])
			}
			w := cmd.OutOrStdout()
			if file, redirected := term.Binary(); plain && redirected {
				w = file
			}
			for i := range all {
				if err := all[i].print(w, plain); err != nil {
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

func noMessages(queue string) error { return fmt.Errorf("queue %q has no ready messages", queue) }

// take prints messages of a queue, and then removes them.
func (c *commands) take(name string, count int, asJSON, plain bool) error {
	if err := c.Call(http.MethodGet, c.queuePath(name), nil, nil, nil); err != nil {
		return c.named(err, "queue", name)
	}
	err := messages.Take(&c.Client, c.vhost, name, count, func(all []bulk.Message) ([]messages.Chunk, error) {
		if asJSON {
			return renderJSON(all)
		}
		if len(all) == 0 {
			return nil, noMessages(name)
		}
		return renderText(all, plain)
	})
	if err != nil {
		return c.getError(err, name)
	}
	return nil
}

// renderJSON returns a single chunk, because a part of a JSON array cannot be parsed.
func renderJSON(all []bulk.Message) ([]messages.Chunk, error) {
	objects := make([]properties, len(all))
	for i, m := range all {
		if err := json.Unmarshal(m.Attributes, &objects[i]); err != nil {
			return nil, err
		}
		objects[i]["payload"], objects[i]["payload_encoding"] = encodePayload(m.Body)
	}
	var text bytes.Buffer
	err := term.JSON(&text, objects)
	return []messages.Chunk{{Text: text.Bytes(), Messages: len(all)}}, err
}

func renderText(all []bulk.Message, plain bool) (chunks []messages.Chunk, err error) {
	for _, taken := range all {
		var m message
		if err := json.Unmarshal(taken.Attributes, &m); err != nil {
			return nil, err
		}
		m.Payload, m.Encoding = encodePayload(taken.Body)
		var text bytes.Buffer
		if err := m.print(&text, plain); err != nil {
			return nil, err
		}
		chunks = append(chunks, messages.Chunk{Text: text.Bytes(), Messages: 1})
	}
	return chunks, nil
}

// encodePayload returns a body as the management API represents it.
func encodePayload(body []byte) (payload, encoding string) {
	if utf8.Valid(body) {
		return string(body), "string"
	}
	return base64.StdEncoding.EncodeToString(body), "base64"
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
