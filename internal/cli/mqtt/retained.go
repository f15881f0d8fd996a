package mqtt

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/rabbitmq/mqttapi"
)

func (c *commands) listRetained() *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use:     "list [TOPIC_FILTER]",
		Aliases: []string{"ls"},
		Short:   "List retained messages, the oldest first",
		Long: "List retained messages, the oldest first. TOPIC_FILTER can contain the wildcards + and #. Without it,\n" +
			"all topics are listed, including those that start with $. Only the first 256 bytes of each message are shown.",
		Example: "  trine mqtt retained list 'sensors/+/status'",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().IntVar(&limit, "limit", 100, fmt.Sprint("maximum number of messages to list, up to ", mqttapi.LimitMax))
	fetch := func(args []string) ([]mqttapi.Retained, error) {
		if limit < 1 || limit > mqttapi.LimitMax {
			return nil, fmt.Errorf("invalid --limit %d: must be between 1 and %d", limit, mqttapi.LimitMax)
		}
		var list mqttapi.RetainedList
		q := url.Values{"vhost": {c.vhost}, "filter": args, "limit": {strconv.Itoa(limit)}}
		err := c.Call(http.MethodGet, "mqtt/retained", q, nil, &list)
		if list.More > 0 {
			term.Warn("%s not shown; use a narrower filter or a higher --limit", term.Count(list.More, "more message is", "more messages are"))
		}
		return list.Items, err
	}
	return term.Show(cmd, fetch, func(w io.Writer, messages []mqttapi.Retained) error {
		t := term.NewTable(w, "TOPIC", "QOS", "TIME", "MESSAGE")
		for i := range messages {
			t.Row(messages[i].Topic, int(messages[i].QoS), localTime(messages[i].At), body(&messages[i]))
		}
		if cmd.Flags().NArg() > 0 {
			return t.End("No retained messages match the filter.")
		}
		return t.End("No retained messages.")
	})
}

// body returns a message's text, or its size if it is binary.
func body(m *mqttapi.Retained) string {
	size := term.Count(m.Bytes, "byte")
	switch {
	case m.BodyBase64 != nil:
		return "(" + size + ", binary)"
	case m.Cut:
		return m.Body + " ... (" + size + ")"
	}
	return m.Body
}

func (c *commands) topicQuery(topic string) url.Values {
	return url.Values{"vhost": {c.vhost}, "topic": {topic}}
}

func (c *commands) showRetained() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show TOPIC",
		Aliases: []string{"describe"},
		Short:   "Show the retained message of a topic",
		Long:    "Show the retained message of a topic, up to its first 1 MiB. With --json, a binary message is encoded in Base64.",
		Example: "  trine mqtt retained show sensors/17/status",
		Args:    term.OneArg("a topic", "sensors/17/status"),
	}
	fetch := func(args []string) (*mqttapi.Retained, error) {
		m := &mqttapi.Retained{}
		return m, c.Call(http.MethodGet, "mqtt/retained/message", c.topicQuery(args[0]), nil, m)
	}
	return term.Show(cmd, fetch, func(w io.Writer, m *mqttapi.Retained) error {
		t := term.NewTable(w)
		t.Row("Topic", m.Topic)
		t.Row("Virtual host", m.VHost)
		t.Row("QoS", int(m.QoS))
		t.Row("Time", localTime(m.At))
		t.Row("Expires", localTime(m.ExpiresAt))
		t.Row("Content type", m.ContentType)
		t.Row("Size", term.Count(m.Bytes, "byte"))
		t.Row("Message", body(m))
		return t.End("")
	})
}

func (c *commands) deleteRetained() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete TOPIC",
		Aliases: []string{"rm"},
		Short:   "Delete the retained message of a topic",
		Long:    "Delete the retained message of a topic. Current subscribers are not notified.",
		Example: "  trine mqtt retained delete sensors/17/status",
		Args:    term.OneArg("a topic", "sensors/17/status"),
	}
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.Run(remote.Say("Deleted the retained message of topic %q.", args[0]),
			remote.Request{Method: http.MethodDelete, Path: "mqtt/retained/message", Query: c.topicQuery(args[0])})
	}
	return cmd
}
