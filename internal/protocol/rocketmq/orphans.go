package rocketmq

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
)

// Clients of the remoting protocol connect to all brokers of a topic, so that whoever looks after a broker's
// transactions has their producers. Those by gRPC are connected to one node, and other nodes ask that one.

// CheckPath is where nodes have each other's producers asked about a transaction.
const CheckPath = "/api/trine/v1/rocketmq/check"

// checkMax is how long all other nodes may take together.
const checkMax = 10 * time.Second

// checkElsewhere has another node send a check to one of its producers, and reports whether any did.
func (f *Front) checkElsewhere(q *topology.Queue, at core.Offset, number int64) bool {
	if f.o.Nodes == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkMax)
	defer cancel()
	var others []core.NodeInfo
	for _, n := range f.core.Cluster().Nodes() {
		if _, serves := n.Addresses[topology.AddressName]; serves && !n.Self && n.Reachable() {
			others = append(others, n)
		}
	}
	for _, n := range rotateForCheck(others, number) {
		_, err := f.o.Nodes.Ask(ctx, n, http.MethodPost, fmt.Sprintf("%s?queue=%d&offset=%d&check=%d", CheckPath, q.Number, at, number))
		if err == nil {
			return true
		}
		f.o.Log.Debug("failed to forward transaction check to peer", "node", n.Node, "queue", q.Name, "offset", at, "err", err)
	}
	return false
}

// CheckHandler asks this node's producers for another one.
func (f *Front) CheckHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.o.Nodes == nil || !f.o.Nodes.Signed(r) {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		number, err := strconv.ParseUint(r.FormValue("queue"), 10, 32)
		at, err2 := strconv.ParseInt(r.FormValue("offset"), 10, 64)
		q := f.view.Queue(uint32(number))
		if err != nil || err2 != nil || q == nil || q.Topic != topology.HalfTopic || q.Stream.Load() == nil {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		check, _ := strconv.ParseInt(r.FormValue("check"), 10, 64) // earlier releases do not send it
		asked := make(chan bool, 1)
		f.fetch(q.Stream.Load(), core.Offset(at), func(m *content, stamp core.Stamp, err error) {
			asked <- err == nil && f.trans.ask(q, core.Offset(at), check, stamp, m)
		})
		select {
		case found := <-asked:
			if !found {
				w.WriteHeader(http.StatusNotFound)
			}
		case <-r.Context().Done():
		}
	})
}
