package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
)

// Chunk is the output for one or more consecutive messages.
type Chunk struct {
	Text     []byte
	Messages int
}

// Take gets up to count messages from a queue, prints the chunks that render returns for them, and removes the messages
// of the chunks that were written. The attributes of each message are its fields in RabbitMQ's management API.
func Take(client *remote.Client, vhost, queue string, count int, render func([]bulk.Message) ([]Chunk, error)) error {
	c := &consumer{session: session{Client: *client, protocol: "amqp", vhost: vhost}, count: count, aborted: context.Background()}
	c.confirming = true
	if err := cmp.Or(c.find("name", queue, auth.Read), c.open()); err != nil {
		return err
	}
	signal.Ignore(syscall.SIGPIPE)
	sub := (&queueReader{consumer: c, get: true}).newSubscription()
	defer sub.close()
	var all []bulk.Message
	for limit := count; len(all) < limit; {
		header, received, err := sub.step(bulk.Step{Receive: true})
		if err != nil {
			return err
		}
		all, limit = append(all, received...), header.Max
	}
	defer sub.end()
	if len(all) > 0 && len(all[0].Attributes) == 0 {
		return fmt.Errorf("the node at %s does not support --take with this version of the command; upgrade it", c.At)
	}
	chunks, err := render(all)
	if err != nil {
		return err
	}
	written, err := c.writeChunks(chunks)
	if _, _, ackErr := sub.step(bulk.Step{Ack: written}); ackErr != nil {
		return fmt.Errorf("failed to remove the printed messages, so they may be delivered again: %w", ackErr)
	}
	if written < len(all) {
		term.Warn("the output is incomplete, so %s will return to %s", countMessages(len(all)-written), c.describe())
	}
	if errors.Is(err, errOutputClosed) {
		return nil
	}
	return err
}

// writeChunks prints chunks, and returns the number of messages that may be acknowledged. A pipe gets one chunk at a
// time, so that a program such as head does not read messages that it will not use.
func (o *output) writeChunks(chunks []Chunk) (written int, err error) {
	var pending Chunk
	for i, chunk := range chunks {
		pending.Text, pending.Messages = append(pending.Text, chunk.Text...), pending.Messages+chunk.Messages
		if !o.feedsProgram() && i < len(chunks)-1 {
			continue
		}
		if err := o.writeBytes(context.Background(), pending.Text); err != nil {
			return written, err
		}
		written, pending = written+pending.Messages, Chunk{}
	}
	return written, nil
}
