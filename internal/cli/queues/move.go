package queues

import (
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

func (c *commands) move() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move FROM TO",
		Short: "Move all ready messages to another queue",
		Long: "Move the ready messages of queue FROM to the end of queue TO in the same virtual host. A message is removed\n" +
			"from FROM only after TO has stored it, so a failure can duplicate messages but does not lose them.\n" +
			"If TO has a length limit, the command moves only the messages that fit, and then fails.",
		Example:           "  trine queue move failed-orders orders",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: c.completeQueue(2),
	}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var moved int64
		body := map[string]string{"vhost": c.vhost, "from": args[0], "to": args[1]}
		return ch.Run(func(w io.Writer) { c.reportMove(w, args[0], args[1], moved) }, remote.Request{
			Method: http.MethodPost, Path: "move-messages", Body: body,
			Send: func(url.Values) (err error) {
				if moved, err = c.moveMessages(body); err != nil && moved > 0 {
					err = fmt.Errorf("%w; earlier requests moved %s", err, term.Count(moved, "message"))
				}
				return err
			},
			Explain: func(err error) error {
				for _, name := range args {
					if missing := c.Call(http.MethodGet, c.queuePath(name), nil, nil, nil); remote.NotFound(missing) {
						return c.named(missing, "queue", name)
					}
				}
				return err
			}})
	}
	return cmd
}

func (c *commands) reportMove(w io.Writer, from, to string, moved int64) {
	fmt.Fprintf(w, "Moved %s from queue %q to queue %q.\n", term.Count(moved, "message"), from, to)
	var source queue
	_ = c.Call(http.MethodGet, c.queuePath(from), nil, nil, &source) // only for the notes below
	if source.Dead > 0 {
		fmt.Fprintf(w, "Queue %q still has %s. Dead letters can only go to its dead-letter exchange.\n"+
			"If the delivery limit has set them aside, run 'trine queue requeue' first.\n", from, term.Count(source.Dead, "waiting dead letter"))
	}
	if source.Delayed > 0 {
		fmt.Fprintf(w, "Queue %q still has %s. Run the command again after the retry delay.\n", from, term.Count(source.Delayed, "delayed message"))
	}
}

// moveMessages repeats the request, which runs for a limited time, until it has moved the messages that were ready
// after the first one. It therefore ends even if the source keeps receiving messages.
func (c *commands) moveMessages(request map[string]string) (moved int64, err error) {
	for total := int64(-1); ; {
		var result struct{ Moved, Left int64 }
		if err := c.Call(http.MethodPost, "move-messages", nil, request, &result); err != nil {
			return moved, err
		}
		if moved += result.Moved; total < 0 {
			total = result.Moved + result.Left
		}
		if result.Left == 0 || moved >= total {
			return moved, nil
		}
		if result.Moved == 0 {
			return moved, fmt.Errorf("queue %q still has %s, but delivers none or queue %q is full; retry later",
				request["from"], term.Count(result.Left, "message"), request["to"])
		}
	}
}
