package queues

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
)

func (c *commands) requeue() *cobra.Command {
	return &cobra.Command{
		Use:   "requeue NAME...",
		Short: "Deliver the messages again that quorum queues have set aside",
		Long: "Make the messages ready again that a quorum queue has set aside because they exceeded the default delivery\n" +
			"limit. Their delivery counts start again at 0. A queue with a length limit takes only as many as fit.",
		Example: "  trine queue requeue jobs",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return each(args, func(name string) error {
				var before queue
				if err := c.Call(http.MethodGet, c.queuePath(name), nil, nil, &before); err != nil {
					return c.named(err, "queue", name)
				}
				requeued, err := c.requeueMessages(name, before.Dead)
				if err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Requeued %s in queue %q.\n", term.Count(requeued, "message"), name)
				if requeued < before.Dead {
					return fmt.Errorf("queue %q still has %s: it is at its length limit, or they wait for their dead-letter target",
						name, term.Count(before.Dead-requeued, "waiting dead letter"))
				}
				return nil
			})
		},
		ValidArgsFunction: c.completeQueue(100),
	}
}

// requeueMessages repeats the request, which handles one batch, until it has requeued the expected number of messages. It
// therefore ends even if a consumer keeps failing.
func (c *commands) requeueMessages(name string, expected int64) (requeued int64, err error) {
	for {
		var result struct{ Requeued int64 }
		if err := c.Call(http.MethodPost, "requeue", nil, map[string]string{"vhost": c.vhost, "name": name}, &result); err != nil {
			return requeued, err
		}
		if requeued += result.Requeued; result.Requeued == 0 || requeued >= expected {
			return requeued, nil
		}
	}
}
