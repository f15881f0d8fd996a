package rocketclient

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"sync"
	"time"
)

// The defaults of rocketmq-client-go.
const (
	pullBatch   = 32
	pullSuspend = 20 * time.Second // for which the broker waits for messages
	pullTimeout = 30 * time.Second
	pullBackoff = 3 * time.Second // after an error
)

// ConsumerConfig has the settings of Consume.
type ConsumerConfig struct {
	Config
	Batch        int           // the maximum number of messages in a pull; the default is 32
	PullInterval time.Duration // the pause between two pulls from a queue
}

// Message is a message that a consumer has received.
type Message struct {
	Queue  Queue
	Offset int64
	Body   []byte
}

// Consume reads all queues of a topic from their first messages until ctx ends, and retries after errors. It commits
// offsets, but does not join the group. It calls handle concurrently for different queues, and never after it returns.
func Consume(ctx context.Context, config ConsumerConfig, handle func(Message)) {
	c := consumer{newRouter(ctx, config.Config), cmp.Or(config.Batch, pullBatch), config.PullInterval, handle}
	var pulling sync.WaitGroup
	defer pulling.Wait()
	started := map[Queue]bool{}
	for {
		_ = c.router.refresh(ctx) // after an error, the cached route stays in use
		for _, queue := range c.router.route.Load().readable {
			if !started[queue] {
				started[queue] = true
				pulling.Go(func() { c.read(ctx, queue) })
			}
		}
		pause := c.router.RouteInterval
		if len(started) == 0 {
			pause = min(pause, pullBackoff)
		}
		if !wait(ctx, pause) {
			return
		}
	}
}

type consumer struct {
	router       *router
	batch        int
	pullInterval time.Duration
	handle       func(Message)
}

// read pulls from one queue until ctx ends.
func (c *consumer) read(ctx context.Context, queue Queue) {
	var next, broker int64
	for pause := time.Duration(0); wait(ctx, pause); {
		response, err := c.pull(ctx, queue, broker, next)
		if err != nil {
			pause = pullBackoff
			continue
		}
		if offset := response.Int("nextBeginOffset"); offset >= 0 {
			next = offset
		}
		broker, pause = response.Int("suggestWhichBrokerId"), c.pullInterval
	}
}

// pull sends one request, preferably to the broker with the given ID, and passes the messages to c.handle.
func (c *consumer) pull(ctx context.Context, queue Queue, broker, offset int64) (Response, error) {
	addr := c.router.route.Load().pullAddress(queue.Broker, broker)
	if addr == "" {
		_ = c.router.refresh(ctx) // for the next attempt
		return Response{}, fmt.Errorf("broker group %q is not in the route", queue.Broker)
	}
	fields := PullFields(c.router.Group, c.router.Topic, queue.ID, offset, pullSuspend)
	fields["maxMsgNums"] = strconv.Itoa(c.batch)
	response, err := c.router.pool.call(ctx, pullTimeout, addr, PullMessage, fields, nil)
	switch response.Code {
	case PullNotFound, PullRetryImmediately, PullOffsetMoved:
		return response, nil
	}
	if err != nil {
		return response, err
	}
	return response, EachMessage(response.Body, func(body []byte, offset int64) { c.handle(Message{queue, offset, body}) })
}

// EachMessage decodes the messages of a pull response. Their hosts must have IPv4 addresses.
func EachMessage(b []byte, handle func(body []byte, offset int64)) error {
	const offsetAt, bodyAt = 20, 88
	for len(b) > 0 {
		if len(b) < bodyAt {
			return fmt.Errorf("invalid pull response: message of %d bytes", len(b))
		}
		size, bodySize := int(binary.BigEndian.Uint32(b)), int(binary.BigEndian.Uint32(b[bodyAt-4:]))
		if size > len(b) || bodyAt+bodySize > size {
			return fmt.Errorf("invalid pull response: message of %d bytes with a body of %d bytes in %d bytes", size, bodySize, len(b))
		}
		handle(b[bodyAt:bodyAt+bodySize], int64(binary.BigEndian.Uint64(b[offsetAt:])))
		b = b[size:]
	}
	return nil
}
