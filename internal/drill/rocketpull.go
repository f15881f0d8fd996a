package drill

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"trine/internal/rocketclient"
)

// rocketPullLoad is a synchronous producer and a pull consumer of one queue in a DLedger group. Unlike the clients
// of rocketLoad, they look up the route again after each error or empty pull. The producer does not resend messages.
type rocketPullLoad struct {
	p       *plan
	topic   string
	lookups atomic.Int64 // that have failed; selects the NameServer
	closers
}

// rocketCall sends a request to the master. It fails if there is no response within the timeout.
type rocketCall func(timeout time.Duration, code int, fields rocketclient.Fields, body []byte) (rocketclient.Response, error)

func (r *rocketPullLoad) prepare(ctx context.Context, p *plan) error {
	r.p, r.topic = p, "drill-"+p.id
	if err := p.cluster.Topic(ctx, r.topic, "dledger", p.groups); err != nil {
		return err
	}
	if err := p.cluster.Healthy(ctx, r.wants()); err != nil {
		return err
	}
	r.onClose(r.startReader("live", func(body []byte, _ int64) { p.ledger.Came(liveConsumer, body) }))
	return nil
}

func (r *rocketPullLoad) wants() []Want { return []Want{{Part: r.topic, Copies: r.p.replicas}} }

// home does nothing, because the clients follow the route.
func (r *rocketPullLoad) home(context.Context) error { return nil }

// each runs fn with a new connection to the master whenever it returns, until ctx ends.
func (r *rocketPullLoad) each(ctx context.Context, fn func(master string, call rocketCall) error) {
	for ctx.Err() == nil {
		if err := r.connect(ctx, fn); err != nil && ctx.Err() == nil {
			r.p.ledger.Fail(err)
			sleep(ctx, backOffMax)
		}
	}
}

func (r *rocketPullLoad) connect(ctx context.Context, fn func(master string, call rocketCall) error) error {
	address, err := r.master(ctx)
	if err != nil {
		return err
	}
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	deadline := time.AfterFunc(requestMax, disconnect)
	defer deadline.Stop()
	c, err := rocketclient.Dial(ctx, address, 1)
	if err != nil {
		return err
	}
	defer c.Close()
	deadline.Stop()
	return fn(address, func(timeout time.Duration, code int, fields rocketclient.Fields, body []byte) (rocketclient.Response, error) {
		deadline.Reset(timeout)
		defer deadline.Stop()
		return c.Callers[0].Call(code, fields, body)
	})
}

// master asks a NameServer for the master's address. As in the Java client, only a failure changes the NameServer.
func (r *rocketPullLoad) master(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	failed := r.lookups.Load()
	server := r.p.cluster.Address(r.p.at[int(failed)%len(r.p.at)], NameServer)
	groups, err := rocketclient.LookUpBrokers(ctx, server, r.topic)
	if err != nil {
		r.lookups.CompareAndSwap(failed, failed+1)
		return "", err
	}
	for _, brokers := range groups { // the topic has one
		if master := brokers[rocketclient.MasterID]; master != "" {
			return master, nil
		}
	}
	return "", fmt.Errorf("the route from %s has no master", server)
}

func (r *rocketPullLoad) load(ctx, _ context.Context) {
	r.each(ctx, func(_ string, call rocketCall) (err error) {
		sending, stop := context.WithCancel(ctx)
		defer stop()
		paced(sending, r.p.rate, func() {
			seq, body := r.p.ledger.Next(0)
			_, err = call(requestMax, rocketclient.SendMessage, rocketclient.SendFields("drill", r.topic, 0), body)
			if err != nil { // the outcome stays unknown
				stop()
				return
			}
			r.p.ledger.Told(0, seq, nil, false)
		})
		return err
	})
}

// startReader passes each message of the queue to handle once, from the first one on.
func (r *rocketPullLoad) startReader(group string, handle func(body []byte, offset int64)) (stop func()) {
	var next int64
	pull := func(ctx context.Context, master string, call rocketCall) error {
		for {
			response, err := call(fetchMaxWait+requestMax, rocketclient.PullMessage,
				rocketclient.PullFields(group, r.topic, 0, next, fetchMaxWait), nil)
			switch response.Code {
			case rocketclient.PullNotFound, rocketclient.PullRetryImmediately, rocketclient.PullOffsetMoved:
				response.Body, err = nil, nil
			}
			if err == nil {
				err = rocketclient.EachMessage(response.Body, handle)
			}
			if err != nil {
				return err
			}
			if offset := response.Int("nextBeginOffset"); offset >= 0 {
				next = offset
			}
			if response.Code == rocketclient.PullNotFound { // an isolated node answers this too
				if current, err := r.master(ctx); err == nil && current != master {
					return nil
				}
			}
		}
	}
	return background(func(ctx context.Context) {
		r.each(ctx, func(master string, call rocketCall) error { return pull(ctx, master, call) })
	})
}

func (r *rocketPullLoad) drain(ctx context.Context) error {
	defer r.startReader("final", func(body []byte, offset int64) { r.p.ledger.Read(body, r.topic, offset, false) })()
	quiet(ctx, r.p.ledger, time.Second)
	return nil
}
