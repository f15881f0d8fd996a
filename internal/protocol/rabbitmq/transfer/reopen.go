package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/wire"
)

// reopen replaces a destination channel that has ended. It returns an error if the attempt must end instead.
func (f *forwarder) reopen(ctx context.Context) error {
	err := fmt.Errorf("destination: %w", f.dest.Err())
	if f.UnroutableHint != "" && errors.Is(err, client.ErrUnroutable) {
		err = fmt.Errorf("%w; %s", err, f.UnroutableHint)
	}
	delay, conn := f.w.spec.ReconnectDelay, f.dest.Conn
	refused := conn.Err() == nil && errors.As(err, new(*wire.Error))
	if !f.RetryRefused || f.AckMode != OnConfirm || delay == 0 || !refused && f.Redial == nil {
		return err
	}
	f.confirm()
	f.rejected, f.unconfirmed = append(f.rejected, f.unconfirmed...), nil
	if f.resendRejected(); len(f.unsent) == 0 {
		return err
	}
	f.acknowledge()
	f.sequence, f.suspectTag, f.pause = 0, f.unsent[len(f.unsent)-1].Tag, time.After(delay)
	if resume := f.w.suspend(err); f.resume == nil {
		f.resume = resume
	}
	var ch *client.Channel
	if refused {
		ch, err = conn.Channel(ctx)
	} else {
		ch, err = f.redial(ctx)
	}
	if err == nil {
		f.dest = ch
		_, err = ch.Call(ctx, &wire.ConfirmSelect{})
	}
	if err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	if f.Setup != nil {
		ch.Send(f.Setup)
	}
	return nil
}

// redial connects to the destination again when the pause has ended.
func (f *forwarder) redial(ctx context.Context) (*client.Channel, error) {
	f.dest.Conn.Close()
	select {
	case <-f.pause:
		f.pause = nil
		return f.Redial(ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
