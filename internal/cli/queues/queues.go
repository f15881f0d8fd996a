package queues

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/util/english"
)

// commands ask about what is in one virtual host.
type commands struct {
	remote.Client
	vhost string
}

func (c *commands) flags(cmd *cobra.Command) {
	c.Flags(cmd)
	cmd.PersistentFlags().StringVarP(&c.vhost, "vhost", "p", "/", "virtual host")
	_ = cmd.RegisterFlagCompletionFunc("vhost", c.Complete(1, func() string { return remote.Rabbit("vhosts") })) // it is there
}

// Queue returns `trine queue`.
func Queue() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "queue", Aliases: []string{"queues"},
		Short:   "Manage AMQP queues and their messages",
		Example: "  trine queue list --sort ready\n  trine queue describe orders"}
	c.flags(cmd)
	cmd.AddCommand(c.list(), c.describe(), c.create(), c.delete(), c.purge(), c.move(), c.requeue(), c.publish(), c.get())
	return cmd
}

// queue is what lists say of a queue. Numbers that nobody knows are missing.
type queue struct {
	VHost     string `json:"vhost"`
	Name      string `json:"name"`
	Type      string `json:"type"`
	State     string `json:"state"`
	Ready     *int64 `json:"messages_ready"`
	Unacked   *int64 `json:"messages_unacknowledged"`
	Delayed   int64  `json:"messages_delayed"`
	Dead      int64  `json:"messages_dlx"`
	Messages  *int64 `json:"messages"`
	Consumers *int64 `json:"consumers"`
	Policy    string `json:"policy"`
	Leader    string `json:"leader"`
	Stats     struct {
		In  *rate `json:"publish_details"`
		Out *rate `json:"deliver_get_details"`
		Ack *rate `json:"ack_details"`
	} `json:"message_stats"`
}

type rate struct {
	Rate float64 `json:"rate"`
}

func (r *rate) String() string {
	if r == nil {
		return "-"
	}
	return strconv.FormatFloat(r.Rate, 'f', -1, 64)
}

// sorts are the columns that the API sorts by, as the table calls them.
var sorts = map[string]string{"name": "name", "ready": "messages_ready", "waiting": "messages_ready",
	"unacked":   "messages_unacknowledged",
	"consumers": "consumers", "in": "message_stats.publish_details.rate",
	"out": "message_stats.deliver_get_details.rate"}

func (c *commands) list() *cobra.Command {
	var sort string
	var asJSON, all bool
	var limit int
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List queues",
		Long: "List the queues in a virtual host. FILTER selects queues whose name contains it.\n\n" +
			"  READY      messages ready for delivery\n" +
			"  UNACKED    messages delivered but not yet acknowledged\n" +
			"  DELAYED    messages that wait for a retry; shown only if there are any\n" +
			"  IN, OUT    messages published and delivered per second",
		Example: "  trine queue list\n  trine queue list --all --sort ready --limit 10",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			by, ok := sorts[sort]
			if !ok {
				return fmt.Errorf("invalid --sort %q (use name, ready, unacked, consumers, in or out)", sort)
			}
			q := url.Values{"sort": {by}}
			if sort != "name" {
				q.Set("sort_reverse", "true")
			}
			if len(args) == 1 {
				q.Set("name", args[0])
			}
			path := remote.Rabbit("queues", c.vhost)
			if all {
				path = remote.Rabbit("queues")
			}
			if asJSON {
				found, _, err := remote.First[any](&c.Client, path, q, limit)
				if err != nil {
					return err
				}
				return term.JSON(cmd.OutOrStdout(), found)
			}
			found, more, err := remote.First[queue](&c.Client, path, q, limit)
			if err != nil {
				return err
			}
			return printQueues(cmd.OutOrStdout(), found, more)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON, with the fields of RabbitMQ's management API")
	cmd.Flags().BoolVarP(&all, "all", "a", false, "list queues in all virtual hosts")
	cmd.Flags().StringVar(&sort, "sort", "name", "sort field: name (ascending) or ready, unacked, consumers, in, out (descending)")
	cmd.Flags().IntVar(&limit, "limit", 0, "maximum number of queues to list (default: all)")
	return cmd
}

func printQueues(w io.Writer, all []queue, more int) error {
	const delayedColumn = 5
	columns := []string{"VHOST", "NAME", "TYPE", "READY", "UNACKED", "CONSUMERS", "IN", "OUT", "STATE"}
	anyDelayed := slices.ContainsFunc(all, func(q queue) bool { return q.Delayed > 0 })
	anyDead := slices.ContainsFunc(all, func(q queue) bool { return q.Dead > 0 })
	if anyDead {
		columns = slices.Insert(columns, delayedColumn, "DEAD LETTERS")
	}
	if anyDelayed {
		columns = slices.Insert(columns, delayedColumn, "DELAYED")
	}
	t := term.NewTable(w, columns...)
	for _, q := range all {
		row := []any{q.VHost, q.Name, q.Type, term.Known(q.Ready), term.Known(q.Unacked), term.Known(q.Consumers), q.Stats.In,
			q.Stats.Out, q.State}
		if anyDead {
			row = slices.Insert(row, delayedColumn, term.Known(&q.Dead))
		}
		if anyDelayed {
			row = slices.Insert(row, delayedColumn, term.Known(&q.Delayed))
		}
		t.Row(row...)
	}
	if err := t.End("No queues."); err != nil || more == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "and %s more\n", english.Number(int64(more)))
	return err
}

// one accepts exactly one name.
func one(example string) cobra.PositionalArgs { return term.OneArg("a name", example) }

// named explains the status 404, which RabbitMQ's API also uses for a queue that is down. For a missing object, it
// suggests a similar name.
func (c *commands) named(err error, kind, name string) error {
	if !remote.NotFound(err) {
		return err
	}
	if remote.QueueDown(err) {
		return fmt.Errorf("%w; run trine status", err)
	}
	return term.MissingName(fmt.Sprintf("%s %q in virtual host %q", kind, name, c.vhost), name,
		c.Names(remote.Rabbit(kind+"s", c.vhost), ""))
}
