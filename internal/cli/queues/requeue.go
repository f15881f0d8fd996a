package queues

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

func (c *commands) requeue() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "requeue NAME...",
		Short: "Deliver the messages again that quorum queues have set aside",
		Long: "Make the messages ready again that a quorum queue has set aside because they exceeded the default delivery\n" +
			"limit. Their delivery counts start again at 0. A queue with a length limit takes only as many as fit.",
		Example:           "  trine queue requeue jobs",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: c.completeQueue(100),
	}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var requests []remote.Request
		var incomplete []error
		for _, name := range args {
			body := map[string]string{"vhost": c.vhost, "name": name}
			requests = append(requests, remote.Request{Method: http.MethodPost, Path: "requeue", Body: body,
				Explain: func(err error) error { return c.named(err, "queue", name) },
				Send: func(url.Values) error {
					requeued, left, err := c.requeueMessages(body)
					if err == nil && !ch.JSON {
						fmt.Fprintf(cmd.OutOrStdout(), "Requeued %s in queue %q.\n", term.Count(requeued, "message"), name)
					}
					if err == nil && left > 0 {
						incomplete = append(incomplete, fmt.Errorf("queue %q still has %s: it is at its length limit, or they wait "+
							"for their dead-letter target", name, term.Count(left, "waiting dead letter")))
					}
					return err
				}})
		}
		err := ch.RunAll(requests...)
		return errors.Join(append(incomplete, err)...)
	}
	return cmd
}

// requeueMessages repeats the request, which handles one batch, until it has requeued as many messages as were waiting at
// the start. It therefore ends even if a consumer keeps failing.
func (c *commands) requeueMessages(request map[string]string) (requeued, left int64, err error) {
	var before queue
	err = c.Call(http.MethodGet, c.queuePath(request["name"]), nil, nil, &before)
	for err == nil {
		var result struct{ Requeued int64 }
		err = c.Call(http.MethodPost, "requeue", nil, request, &result)
		if requeued += result.Requeued; result.Requeued == 0 || requeued >= before.Dead {
			break
		}
	}
	return requeued, before.Dead - requeued, err
}
