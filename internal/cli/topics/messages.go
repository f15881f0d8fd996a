package topics

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
	"trine/internal/service/bulk"
	"trine/internal/service/messages"
	"trine/internal/service/monitor"
)

func (c *commands) publish() *cobra.Command {
	var key string
	var headers []string
	var partition int
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "publish NAME [BODY|-]",
		Short: "Publish a message to a topic",
		Long: "Publish a message to a topic. If BODY is omitted or is -, the body is read from standard input.\n" +
			"To send each line as a separate message, use trine produce.",
		Example: "  trine topic publish clicks '{\"page\": \"/\"}' --key user-7\n" +
			"  trine topic publish clicks < message",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			o, err := c.one(args[0])
			if err != nil {
				return err
			}
			body := []byte(strings.Join(args[1:], ""))
			if len(args) == 1 || args[1] == "-" {
				if body, err = io.ReadAll(os.Stdin); err != nil {
					return err
				}
			}
			ask := admin.Publish{Ref: monitor.Ref{Protocol: o.Protocol, Name: o.Name}, Headers: map[string]any{},
				BodyBase64: base64.StdEncoding.EncodeToString(body)}
			if cmd.Flags().Changed("key") {
				ask.Key = &key
			}
			if partition < -1 {
				return fmt.Errorf("invalid --partition %d: partitions are numbered from 0", partition)
			} else if partition >= 0 {
				ask.Partition = &partition
			}
			for _, h := range headers {
				name, value, ok := strings.Cut(h, "=")
				if !ok || name == "" {
					return fmt.Errorf("invalid --header %q (expected NAME=VALUE)", h)
				}
				bulk.AddHeader(&ask.Headers, name, value)
			}
			var at monitor.Place
			if err := c.Call(http.MethodPost, "messages", nil, ask, &at); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), at)
			}
			where := fmt.Sprintf("partition %d", at.Partition)
			if at.Offset != nil {
				where += fmt.Sprintf(" at offset %d", *at.Offset)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Published to topic %q, %s.\n", o.Name, where)
			return nil
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().StringVarP(&key, "key", "k", "", "message key; messages with the same key go to the same partition")
	term.AllowEmpty(cmd.Flags(), "key")
	cmd.Flags().StringArrayVar(&headers, "header", nil, "message header as NAME=VALUE (repeatable)")
	cmd.Flags().IntVar(&partition, "partition", -1, "target partition; -1 chooses one by key, or at random without a key")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func (c *commands) read() *cobra.Command {
	var from string
	var count, partition int
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "read NAME",
		Aliases: []string{"browse"},
		Short:   "Read messages from a topic without committing offsets",
		Long:    "Show up to 500 messages of a topic in a table. To print all messages or follow new ones, use trine consume.",
		Example: "  trine topic read clicks\n  trine topic read clicks --from 2026-12-24T08:00:00Z --count 10 --json",
		Args:    exact("clicks"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o, err := c.one(args[0])
			if err != nil {
				return err
			}
			start, err := browseStart(from, partition, o)
			if err != nil {
				return err
			}
			if count < 1 || count > 500 {
				return fmt.Errorf("invalid --count %d: must be from 1 to 500; to read more, use trine consume", count)
			}
			q := about(o)
			q.Set("from", start)
			q.Set("max", strconv.Itoa(count))
			if partition != -1 {
				q.Set("partition", strconv.Itoa(partition))
			}
			var all messages.Browsed
			if err := c.Call(http.MethodGet, "messages", q, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			return printMessages(cmd.OutOrStdout(), o.Name, &all)
		},
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().StringVar(&from, "from", "last", "start position, where last selects the newest messages: "+term.PositionHelp)
	term.Offer(cmd, "from", "first", "last")
	cmd.Flags().IntVarP(&count, "count", "n", 20, "maximum number of messages to read (up to 500)")
	cmd.Flags().IntVar(&partition, "partition", -1, "partition to read; -1 reads all partitions")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// nextPattern matches the field next of an earlier result, which has an offset for each partition.
var nextPattern = regexp.MustCompile(`^\d+:\d+(,\d+:\d+)*$`)

// browseStart converts --from to the parameter of the API.
func browseStart(from string, partition int, o *monitor.Object) (string, error) {
	if nextPattern.MatchString(from) {
		return from, nil
	}
	switch p, err := term.ParsePosition("from", from); {
	case err != nil:
		return "", err
	case p.Kind == term.AtTime:
		return p.Time.UTC().Format(time.RFC3339Nano), nil
	case p.Kind != term.AtOffset:
		return string(p.Kind), nil
	case partition < 0 && o.Partitions > 1:
		return "", fmt.Errorf("--from %s is an offset, which requires a partition; add --partition", from)
	default:
		return fmt.Sprintf("%d:%d", max(partition, 0), p.Offset), nil
	}
}

func printMessages(w io.Writer, topic string, all *messages.Browsed) error {
	for _, p := range all.Missing {
		term.Warn("partition %d is unavailable; its messages are not shown", p)
	}
	for _, open := range all.OpenTransactions {
		term.Warn("partition %d has an open transaction; offsets %d to %d are not shown until it ends",
			open.Partition, open.Offset, open.End-1)
	}
	t := term.NewTable(w, "PARTITION", "OFFSET", "TIME", "KEY", "MESSAGE")
	for _, m := range all.Items {
		var key any = m.KeyBase64
		if m.Key != nil {
			key = *m.Key
		}
		size := term.Count(int64(m.Bytes), "byte")
		body := "(" + size + ", binary)"
		switch {
		case m.Body == nil && m.BodyBase64 == "":
			body = "(tombstone)"
		case m.Body != nil && m.Cut:
			body = *m.Body + " ... (" + size + ")"
		case m.Body != nil:
			body = *m.Body
		}
		t.Row(m.Partition, m.Offset, time.UnixMilli(m.At).Format(time.DateTime), key, body)
	}
	return t.End(fmt.Sprintf("No messages found in topic %q.", topic))
}
