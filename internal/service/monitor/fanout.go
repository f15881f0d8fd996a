package monitor

import (
	"context"
	"encoding/json"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
)

// Part is one node's answer to a question that several nodes were asked.
type Part[T any] struct {
	core.NodeInfo
	V   T
	Err error
}

// FanOut calls ask concurrently for the nodes that include selects, and returns their parts in the cluster's order.
// It stops waiting when ctx ends; the parts that are missing then have the context's error.
func FanOut[T any](ctx context.Context, c front.Cluster, include func(*core.NodeInfo) bool,
	ask func(core.NodeInfo) (T, error)) (parts []Part[T]) {
	var answers []chan Part[T]
	for _, n := range c.Nodes() {
		if !include(&n) {
			continue
		}
		answer := make(chan Part[T], 1)
		parts, answers = append(parts, Part[T]{NodeInfo: n}), append(answers, answer)
		go func() { // ends when ask returns
			v, err := ask(n)
			answer <- Part[T]{n, v, err}
		}()
	}
	for i, answer := range answers {
		select {
		case parts[i] = <-answer:
		case <-ctx.Done():
			if parts[i].Err = ctx.Err(); len(answer) > 0 {
				parts[i] = <-answer
			}
		}
	}
	return parts
}

// Decode parses the result of auth.Nodes.Ask or Poll as JSON.
func Decode[T any](body []byte, err error) (v T, _ error) {
	if err != nil {
		return v, err
	}
	if r, ok := any(&v).(*report); ok {
		err = r.decode(body)
	} else {
		err = json.Unmarshal(body, &v)
	}
	return v, err
}

// Gather requests the JSON at path from all other nodes except witnesses. silent lists the nodes that are down or
// did not answer.
func Gather[T any](ctx context.Context, c front.Cluster, nodes *auth.Nodes, path string) (parts []Part[T], silent []core.NodeID) {
	for _, p := range FanOut(ctx, c, func(n *core.NodeInfo) bool { return !n.Self && !n.Witness },
		func(n core.NodeInfo) (T, error) { return Decode[T](nodes.Poll(ctx, n, path)) }) {
		if p.Err != nil {
			silent = append(silent, p.Node)
			continue
		}
		parts = append(parts, p)
	}
	return parts, silent
}
