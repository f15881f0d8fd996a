package queues

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/monitor"
)

func (c *commands) move() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move FROM [TO]",
		Short: "Move all ready messages to another queue",
		Long: "Move the ready messages of queue FROM to the end of queue TO in the same virtual host. A message is removed\n" +
			"from FROM only after TO has stored it, so a failure can duplicate messages but does not lose them.\n" +
			"If TO has a length limit, the command moves only the messages that fit, and then fails.\n\n" +
			"With --to-origin, each dead letter returns to the queue in which it was first dead-lettered. Messages that\n" +
			"cannot be returned stay in FROM, and the command fails after it has returned the others.",
		Example:           "  trine queue move failed-orders orders\n  trine queue move dead-letters --to-origin",
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: c.completeQueue(2),
	}
	toOrigin := cmd.Flags().Bool("to-origin", false, "return dead letters to their original queues, instead of TO")
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var moved int64
		body, destination := map[string]any{"vhost": c.vhost, "from": args[0]}, "each message's original queue"
		switch {
		case *toOrigin == (len(args) == 2):
			return errors.New("specify either the queue TO or --to-origin")
		case *toOrigin:
			body["to_origin"] = true
		default:
			body["to"], destination = args[1], fmt.Sprintf("queue %q", args[1])
		}
		return ch.Run(func(w io.Writer) { c.reportMove(w, args[0], destination, moved) }, remote.Request{
			Method: http.MethodPost, Path: "move-messages", Body: body,
			Send: func(url.Values) (err error) {
				if moved, err = c.moveMessages(body, destination); err != nil && moved > 0 {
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

func (c *commands) reportMove(w io.Writer, from, destination string, moved int64) {
	fmt.Fprintf(w, "Moved %s from queue %q to %s.\n", term.Count(moved, "message"), from, destination)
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
// before the first one. It therefore ends even if the source keeps receiving messages.
func (c *commands) moveMessages(request map[string]any, destination string) (moved int64, err error) {
	query := url.Values{}
	for total := int64(-1); ; {
		var result monitor.MovedMessages
		if err := c.Call(http.MethodPost, "move-messages", query, request, &result); err != nil {
			return moved, err
		}
		if moved += result.Moved; total < 0 {
			total = result.Moved + result.Left
		}
		if result.Left == 0 || moved >= total {
			return moved, skippedError(request["from"], result.Skipped)
		}
		if result.Moved == 0 {
			return moved, fmt.Errorf("queue %q still has %s, but delivers none or %s is full; retry later",
				request["from"], term.Count(result.Left, "message"), destination)
		}
		query.Set("max_messages", strconv.FormatInt(result.Remaining(), 10))
	}
}

// skippedError describes the messages that could not be returned to their original queues, if there are any.
func skippedError(queue any, skipped []monitor.SkippedMessages) error {
	var parts []string
	for _, s := range skipped {
		parts = append(parts, fmt.Sprintf("%s (%s)", term.Count(s.Count, "message"), s.Reason))
	}
	if parts == nil {
		return nil
	}
	return fmt.Errorf("queue %q still has %s", queue, strings.Join(parts, ", "))
}
