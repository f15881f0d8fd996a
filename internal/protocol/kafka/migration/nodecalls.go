package migration

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/env"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
)

const concurrentCommitsMax = 32

// nodeRequest is a request from the node that runs a link to any node.
type nodeRequest struct {
	Link    string                        `json:"link"`
	Drain   []string                      `json:"drain,omitempty"`   // wait for the forwarded batches of these topics
	Streams []core.StreamID               `json:"streams,omitempty"` // report on these, if the node leads them
	Offsets map[string][]monitor.Progress `json:"offsets,omitempty"` // commit these, by group
}

type nodeResponse struct {
	Streams []core.Progress   `json:"streams,omitempty"`
	Failed  map[string]string `json:"failed,omitempty"` // errors by group
}

// ServeNode handles a nodeRequest.
func (d *Driver) ServeNode(ctx context.Context, body []byte) ([]byte, error) {
	var q nodeRequest
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, links.Errorf(core.Invalid, "malformed request: %v", err)
	}
	if err := front.Agreed(ctx, d.Core.Cluster()); err != nil {
		return nil, err
	}
	if err := d.drain(ctx, q.Drain); err != nil {
		return nil, err
	}
	r := nodeResponse{Failed: d.commitOffsets(ctx, q.Link, q.Offsets)}
	if len(q.Streams) > 0 {
		report, err := front.Await(ctx, func(done func(core.ProgressReport, error)) {
			d.Core.Log().Progress(core.ProgressAsk{}, done)
		})
		if err != nil {
			return nil, err
		}
		slices.Sort(q.Streams)
		for _, p := range report.Streams {
			if _, asked := slices.BinarySearch(q.Streams, p.Stream); asked && p.Leads {
				r.Streams = append(r.Streams, p)
			}
		}
	}
	return marshal(r), nil
}

// commitOffsets sets the offsets of groups that this node coordinates, and returns the errors by group.
func (d *Driver) commitOffsets(ctx context.Context, link string, offsets map[string][]monitor.Progress) map[string]string {
	failed := map[string]string{}
	var mu sync.Mutex
	var commits errgroup.Group
	commits.SetLimit(concurrentCommitsMax)
	for name, positions := range offsets {
		if g, _ := d.store.group(link, name); g.Moved { // a delayed request must not rewind the group
			continue
		}
		commits.Go(func() error {
			if err := d.Groups.RestoreOffsets(ctx, name, positions); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed[name] = err.Error()
			}
			return nil
		})
	}
	_ = commits.Wait()
	return failed
}

// callNodes sends each node its request at the same time. It returns the responses that it got, and an error for each
// other node.
func (r *runner) callNodes(ctx context.Context, requests map[core.NodeID]nodeRequest) (
	responses map[core.NodeID]nodeResponse, failed map[core.NodeID]error) {
	responses, failed = map[core.NodeID]nodeResponse{}, map[core.NodeID]error{}
	var mu sync.Mutex
	var wait sync.WaitGroup
	for node, q := range requests {
		wait.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			q.Link = r.link.Name
			var response nodeResponse
			body, err := r.Links.CallNode(ctx, node, links.Kafka, marshal(q))
			if err == nil {
				err = json.Unmarshal(body, &response)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[node] = err
			} else {
				responses[node] = response
			}
		})
	}
	wait.Wait()
	return responses, failed
}

// progress returns the committed state of the partitions whose leaders respond.
func (r *runner) progress(ctx context.Context, partitions []*partition) map[core.StreamID]core.Progress {
	requests := map[core.NodeID]nodeRequest{}
	for _, p := range partitions {
		if s := r.Core.Streams().Lookup(p.streamName); s != nil && s.Leader != 0 {
			requests[s.Leader] = nodeRequest{Streams: append(requests[s.Leader].Streams, p.stream)}
		}
	}
	all := map[core.StreamID]core.Progress{}
	responses, _ := r.callNodes(ctx, requests)
	for _, response := range responses {
		for _, p := range response.Streams {
			all[p.Stream] = p
		}
	}
	return all
}

// drainNodes returns nil once every node that serves Kafka clients holds the writes to the topics.
func (r *runner) drainNodes(ctx context.Context, topics []string) error {
	requests := map[core.NodeID]nodeRequest{}
	for _, n := range r.Core.Cluster().Nodes() {
		for listener := range n.Addresses {
			if n.Alive && strings.HasPrefix(listener, env.Listener) {
				requests[n.Node] = nodeRequest{Drain: topics}
			}
		}
	}
	_, failed := r.callNodes(ctx, requests)
	for node, err := range failed {
		return links.Errorf(core.Unavailable, "node %d has not finished forwarding writes: %v", node, links.Cause(err))
	}
	return nil
}
