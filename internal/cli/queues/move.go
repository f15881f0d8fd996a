package queues

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
)

func (c *commands) move() *cobra.Command {
	return &cobra.Command{
		Use:   "move FROM TO",
		Short: "Move all ready messages to another queue",
		Long: "Move the ready messages of queue FROM to the end of queue TO in the same virtual host. A message is removed\n" +
			"from FROM only after TO has stored it, so a failure can duplicate messages but does not lose them.\n" +
			"If TO has a length limit, the command moves only the messages that fit, and then fails.",
		Example: "  trine queue move failed-orders orders",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, name := range args {
				if err := c.Call(http.MethodGet, c.queuePath(name), nil, nil, nil); err != nil {
					return c.named(err, "queue", name)
				}
			}
			moved, err := c.moveMessages(args[0], args[1])
			count := term.Count(moved, "message")
			if err != nil && moved > 0 {
				return fmt.Errorf("%w; earlier requests moved %s", err, count)
			} else if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Moved %s from queue %q to queue %q.\n", count, args[0], args[1])
			var source queue
			_ = c.Call(http.MethodGet, c.queuePath(args[0]), nil, nil, &source) // only for the notes below
			if source.Dead > 0 {
				fmt.Fprintf(cmd.OutOrStdout(), "Queue %q still has %s. Dead letters can only go to its dead-letter exchange.\n"+
					"If the delivery limit has set them aside, run 'trine queue requeue' first.\n",
					args[0], term.Count(source.Dead, "waiting dead letter"))
			}
			if source.Delayed > 0 {
				fmt.Fprintf(cmd.OutOrStdout(), "Queue %q still has %s. Run the command again after the retry delay.\n",
					args[0], term.Count(source.Delayed, "delayed message"))
			}
			return nil
		},
		ValidArgsFunction: c.completeQueue(2),
	}
}

// moveMessages repeats the request, which runs for a limited time, until it has moved the messages that were ready
// after the first one. It therefore ends even if the source keeps receiving messages.
func (c *commands) moveMessages(from, to string) (moved int64, err error) {
	request := map[string]string{"vhost": c.vhost, "from": from, "to": to}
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
				from, term.Count(result.Left, "message"), to)
		}
	}
}
