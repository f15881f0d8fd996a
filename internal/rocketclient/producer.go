package rocketclient

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// The defaults of rocketmq-client-go.
const (
	sendAttempts = 4
	sendTimeout  = 3 * time.Second // of each attempt
)

// Producer sends messages to the queues of one topic in turn. It is safe for concurrent use.
type Producer struct {
	router *router
	stop   context.CancelFunc
	turn   atomic.Uint32
}

// SendResult describes a message that a master has stored.
type SendResult struct {
	Queue  Queue
	Offset int64
	Status string // "" for SEND_OK; otherwise FLUSH_DISK_TIMEOUT, FLUSH_SLAVE_TIMEOUT or SLAVE_NOT_AVAILABLE
}

var sendStatuses = map[int]string{0: "", flushDiskTimeout: "FLUSH_DISK_TIMEOUT", flushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT",
	slaveNotAvailable: "SLAVE_NOT_AVAILABLE"}

// NewProducer returns a producer that connects when it first sends. The caller must call Close.
func NewProducer(config Config) *Producer {
	ctx, stop := context.WithCancel(context.Background())
	p := &Producer{router: newRouter(ctx, config), stop: stop}
	go func() {
		for wait(ctx, p.router.RouteInterval) {
			_ = p.router.refresh(ctx) // after an error, the cached route stays in use
		}
	}()
	return p
}

// Close closes the connections. Sends in progress and later sends fail.
func (p *Producer) Close() { p.stop() }

// Send sends a message and waits for the response. It retries after the same errors as rocketmq-client-go, with another
// broker group if there is one, so a message can be stored more than once.
func (p *Producer) Send(ctx context.Context, body []byte) (_ SendResult, err error) {
	uniqueKey := fmt.Sprintf("UNIQ_KEY\x01%016X%016X\x02", rand.Uint64(), rand.Uint64())
	var queue Queue
	for range sendAttempts {
		var addr string
		if queue, addr, err = p.selectQueue(ctx, queue.Broker); err != nil {
			break
		}
		fields := SendFields(p.router.Group, p.router.Topic, queue.ID)
		fields["properties"] += uniqueKey
		var response Response
		response, err = p.router.pool.call(ctx, sendTimeout, addr, SendMessage, fields, body)
		if status, stored := sendStatuses[response.Code]; stored && (err == nil || status != "") {
			return SendResult{queue, response.Int("queueOffset"), status}, nil
		}
		if !retriable(response.Code) || ctx.Err() != nil {
			break
		}
	}
	return SendResult{}, err
}

// retriable reports whether to retry a send that failed with a response code. The code is 0 if there was no response.
func retriable(code int) bool {
	switch code {
	case 0, systemError, serviceNotAvailable, noPermission, topicNotExist:
		return true
	}
	return false
}

// selectQueue returns the next queue and the address of its master. It avoids the broker group that has just failed.
func (p *Producer) selectQueue(ctx context.Context, failed string) (queue Queue, addr string, err error) {
	if len(p.router.route.Load().writable) == 0 {
		if err := p.router.refresh(ctx); err != nil {
			return Queue{}, "", err
		}
	}
	r, turn := p.router.route.Load(), int(p.turn.Add(1))
	if len(r.writable) == 0 {
		return Queue{}, "", fmt.Errorf("topic %q has no writable queue", p.router.Topic)
	}
	for i := range r.writable {
		if queue = r.writable[(turn+i)%len(r.writable)]; queue.Broker != failed {
			break
		}
	}
	return queue, r.addresses[queue.Broker][MasterID], nil
}
