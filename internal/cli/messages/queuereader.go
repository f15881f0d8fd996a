package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"trine/internal/cli/term"
	"trine/internal/service/bulk"
)

// requeueWait is how long a reader that has reconnected waits for the cluster to requeue its unacknowledged messages.
const requeueWait = 30 * time.Second

// queueReader consumes from a queue. If its subscription ends for any reason, the node requeues the messages that
// were not acknowledged.
type queueReader struct {
	*consumer
	acked       int
	expected    int  // the messages that were ready at the start, up to --count
	reconnected bool // a subscription has failed after it started
	get         bool // see bulk.SubscribeOptions.Get
}

// temporaryError is a failure after which a new subscription may succeed.
type temporaryError struct{ error }

// errTokenRenewed ends a subscription without unacknowledged messages, so that the next one uses the new token.
var errTokenRenewed = errors.New("token renewed")

func (r *queueReader) run() error {
	for {
		err := r.subscribe()
		if err == errTokenRenewed {
			continue
		}
		if !errors.As(err, &temporaryError{}) {
			return err
		}
		if r.reconnected {
			err = fmt.Errorf("%w; unacknowledged messages will be delivered again", err)
		}
		if !r.backOff(r.interrupted, err) {
			return err
		}
	}
}

// subscribe prints and acknowledges the messages of one subscription.
func (r *queueReader) subscribe() error {
	if r.acked == r.count {
		return nil
	}
	sub := r.newSubscription()
	defer sub.close()
	tokenRenewed := r.WatchToken(sub.ctx)
	written := 0 // the printed messages that the next step acknowledges
	for received, activeAt := 0, time.Now(); r.interrupted.Err() == nil; {
		header, messages, err := sub.step(bulk.Step{Ack: written, Receive: true})
		if err != nil {
			r.reconnected = r.reconnected || sub.started
			return err
		}
		if !r.reconnected {
			r.expected = header.Max
		}
		r.acked, r.failingSince = r.acked+written, time.Time{}
		if err := r.write(r.printing, messages); err != nil {
			return r.abandon(sub, len(messages), err)
		}
		if written = len(messages); written > 0 {
			activeAt = time.Now()
		}
		if received += len(messages); received == header.Max {
			break
		}
		if (len(messages) > 0 || r.follow) && tokenRenewed() {
			return cmp.Or(r.finish(sub, written), errTokenRenewed)
		}
		if len(messages) > 0 || r.follow {
			continue
		}
		idle := time.Since(activeAt)
		if header.Ready == 0 && (!r.reconnected || r.acked >= r.expected || idle >= requeueWait) {
			break
		}
		if header.Ready > 0 && idle >= max(r.retryTimeout, time.Second) {
			return fmt.Errorf("%s has %s but delivers none; it may have a single active consumer or a consumer with a higher priority",
				r.describe(), countMessages(header.Ready))
		}
	}
	return r.finish(sub, written)
}

// finish acknowledges the last messages, and waits until the queue has removed them.
func (r *queueReader) finish(sub *subscription, written int) error {
	if _, _, err := sub.step(bulk.Step{Ack: written}); err != nil {
		r.reconnected = true
		return err
	}
	r.acked += written
	return nil
}

// abandon requeues n messages that may have been printed but are not acknowledged, tells the user, and returns err.
func (r *queueReader) abandon(sub *subscription, n int, err error) error {
	if n > 0 {
		sub.end()
		term.Warn("the output may be incomplete, so the last %s will return to %s; "+
			"use --count to take an exact number, or --peek to take none", countMessages(n), r.describe())
	}
	if errors.Is(err, errOutputClosed) && r.acked > 0 {
		term.Warn("the next program read %s before it exited; these were removed from %s, even if it did not process them",
			countMessages(r.acked), r.describe())
	}
	return err
}

// subscription is a request whose body and response are exchanged step by step.
type subscription struct {
	reader   *queueReader
	ctx      context.Context
	close    context.CancelFunc
	body     *io.PipeReader
	steps    *io.PipeWriter
	response io.Reader
	started  bool // the node has responded to a step
}

func (r *queueReader) newSubscription() *subscription {
	body, steps := io.Pipe()
	ctx, cancel := context.WithCancel(r.aborted)
	context.AfterFunc(ctx, func() { steps.Close() })
	return &subscription{reader: r, ctx: ctx, close: cancel, body: body, steps: steps}
}

func (s *subscription) open() error {
	r := s.reader
	q := r.query()
	q.Set("max", strconv.Itoa(r.count-r.acked))
	if !r.follow && !r.reconnected {
		q.Set("drain", "1")
	}
	if r.get {
		q.Set("get", "1")
	}
	if r.format == formatJSON {
		q.Set("attributes", "1")
	}
	resp, err := r.send(s.ctx, 0, "subscribe", q, s.body)
	if err != nil {
		return err
	}
	s.response = resp.Body // canceling the context closes it
	return nil
}

// end closes the request body, and waits until the node has requeued the unacknowledged messages.
func (s *subscription) end() {
	defer time.AfterFunc(readTimeout, s.close).Stop()
	s.steps.Close()
	_, _ = io.Copy(io.Discard, s.response) // if this fails, the node requeues them later
}

// step sends a step and returns the response. The first step opens the subscription.
func (s *subscription) step(step bulk.Step) (header bulk.Delivered, messages []bulk.Message, err error) {
	watchdog := time.AfterFunc(readTimeout, s.close)
	go json.NewEncoder(s.steps).Encode(step) // ends when the node reads it or the subscription is closed
	if s.response == nil {
		err = s.open()
	}
	if err == nil {
		if messages, err = bulk.ReadFrame(s.response, &header); err != nil {
			err = fmt.Errorf("lost the connection to the node at %s: %w", s.reader.At, err)
		}
	}
	if !watchdog.Stop() {
		err = fmt.Errorf("no response from the node at %s within %s; a proxy in between must not buffer requests", s.reader.At, readTimeout)
	}
	retry := err != nil && temporary(err)
	if err == nil && header.Error != "" {
		err, retry = fmt.Errorf("node at %s: %s", s.reader.At, term.Text(header.Error)), header.Retry
	}
	if retry {
		err = temporaryError{err}
	}
	s.started = s.started || err == nil
	return header, messages, err
}
