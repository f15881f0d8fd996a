package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// The kinds of a finding that do not come from the API.
const (
	findingDemoted = "demoted"
	findingWarning = "warning"
	findingReason  = "reason"
)

// finding is something that Trine's status has shown.
type finding struct {
	Node int    `json:"node"` // 0 if it concerns the cluster
	Kind string `json:"kind"`
	Text string `json:"text"` // when it first appeared

	first time.Time
	after time.Duration // from the start of the fault or the load to first
	ended int           // how often it has disappeared
}

func (f finding) String() string {
	text := fmt.Sprintf("%.1f s: %s", f.after.Seconds(), f.Text)
	if f.ended > 0 {
		text += fmt.Sprintf(" (ended %d×)", f.ended)
	}
	return text
}

// blamesNode reports whether the finding is a demotion, or describes a node as slow.
func (f finding) blamesNode() bool {
	isSlow := func(word string) bool { return strings.Contains(f.Kind, word) }
	return f.Node != 0 && slices.ContainsFunc([]string{findingDemoted, "slow", "stalled", "probation"}, isSlow)
}

// statusWatch polls the status of Trine's healthy node. For another broker, it finds nothing.
type statusWatch struct {
	events  *timeline
	stop    context.CancelFunc
	polling sync.WaitGroup

	mu       sync.Mutex
	findings []*finding
	err      error // of a poller that never got a response
}

func (r *cloudRun) watchStatus(ctx context.Context, events *timeline) *statusWatch {
	ctx, stop := context.WithCancel(ctx)
	w := &statusWatch{events: events, stop: stop}
	if r.trine { // the full status waits for the slow node, so it would show a demotion late
		w.polling.Go(func() { w.poll(ctx, "nodes?brief", 200*time.Millisecond, parseDemotions) })
		w.polling.Go(func() { w.poll(ctx, "health", time.Second, parseStatus) })
	}
	return w
}

func parseDemotions(response []byte) (found []finding, err error) {
	var nodes []struct {
		Node   int
		Health struct{ Demoted bool }
	}
	err = json.Unmarshal(response, &nodes)
	for _, n := range nodes {
		if n.Health.Demoted {
			found = append(found, finding{Node: n.Node, Kind: findingDemoted, Text: fmt.Sprintf("node %d is demoted", n.Node)})
		}
	}
	return found, err
}

func parseStatus(response []byte) ([]finding, error) {
	var status struct {
		Verdict          string
		Causes, Warnings []finding
		Reasons          []struct{ Kind, Because string }
	}
	err := json.Unmarshal(response, &status)
	found := status.Causes
	for _, warning := range status.Warnings {
		found = append(found, finding{Kind: findingWarning + " " + warning.Kind, Text: "warning: " + warning.Text})
	}
	for _, reason := range status.Reasons {
		found = append(found, finding{Kind: findingReason + " " + reason.Kind, Text: status.Verdict + ": " + reason.Because})
	}
	return found, err
}

func (w *statusWatch) poll(ctx context.Context, path string, interval time.Duration, parse func([]byte) ([]finding, error)) {
	var shown []finding
	failure := fmt.Errorf("no response to the status request %s", path)
	for ; ctx.Err() == nil; _ = pause(ctx, interval) {
		var response bytes.Buffer
		var found []finding
		err := fetchInto(ctx, "http://"+trineHost(healthyNode-1)+":15672/api/trine/v1/"+path, &response)
		if err == nil {
			found, err = parse(response.Bytes())
		}
		if err == nil {
			w.update(shown, found)
			shown, failure = found, nil
		} else if ctx.Err() == nil {
			w.events.note("status request %s failed: %v", path, err)
		}
	}
	if failure != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.err = failure
	}
}

// update records the differences between two responses.
func (w *statusWatch) update(before, now []finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range now {
		if !slices.ContainsFunc(before, f.sameSubject) {
			w.events.note("status shows [%s] %s", f.Kind, f.Text)
		}
		if w.find(f) == nil {
			f.first = time.Now()
			w.findings = append(w.findings, &f)
		}
	}
	for _, f := range before {
		if !slices.ContainsFunc(now, f.sameSubject) {
			w.events.note("status no longer shows [%s] %s", f.Kind, f.Text)
			w.find(f).ended++
		}
	}
}

func (f finding) sameSubject(other finding) bool { return f.Node == other.Node && f.Kind == other.Kind }

func (w *statusWatch) find(f finding) *finding {
	for _, known := range w.findings {
		if known.sameSubject(f) {
			return known
		}
	}
	return nil
}

// finish stops polling, and returns the findings in the order of their appearance, with times relative to origin.
func (w *statusWatch) finish(origin time.Time) (all []finding, err error) {
	w.stop()
	w.polling.Wait()
	for _, f := range w.findings {
		f.after = f.first.Sub(origin)
		all = append(all, *f)
	}
	return all, w.err
}
