package sim

import (
	"encoding/json"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/standby"
)

// The names of streams and documents. The streams that the faults create are not copied.
const (
	logPrefix      = "log/"
	queuePrefix    = "queue/"
	positionsName  = "state/positions"
	exchangePrefix = "exchange/"
	bindingPrefix  = "binding/"
	faultPrefix    = "more-"
)

// binding is a document that refers to a stream by its ID and to an exchange by its revision. Both differ between
// the clusters.
type binding struct {
	Stream   core.StreamID
	Exchange string
	Revision core.Revision
}

func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode JSON: %v", err)
	return b
}

// siteRules implements standby.Rules.
type siteRules struct{ *host }

func (r siteRules) Whole() (bool, []string) { return r.x.whole, []string{faultPrefix} }

func (siteRules) NeedsGap(*core.Stream) bool { return true }

func (r siteRules) Class(name string) standby.Class {
	switch {
	case strings.HasPrefix(name, logPrefix) || strings.HasPrefix(name, queuePrefix):
		return standby.DataStream
	case name == positionsName && r.x.whole:
		return standby.StateStream
	}
	return standby.NotCopied
}

func (r siteRules) Stage(key string) int {
	switch {
	case strings.HasPrefix(key, exchangePrefix):
		return 0
	case strings.HasPrefix(key, bindingPrefix):
		return 1
	}
	return -1
}

func (r siteRules) Definition(source core.Definition) core.Definition {
	source.At = nil
	return source
}

func (r siteRules) Document(key string, source *core.Document, resolver standby.Resolver) ([]byte, bool) {
	if source == nil {
		return nil, true
	}
	var b binding
	if r.Stage(key) == 0 || json.Unmarshal(source.Value, &b) != nil {
		return source.Value, true
	}
	stream := resolver.LocalStream(b.Stream)
	theirs, _ := resolver.SourceDocument(b.Exchange)
	ours, found := r.n.Docs[b.Exchange]
	if stream == nil || !found || theirs.Revision != b.Revision {
		return nil, false
	}
	return encodeJSON(binding{stream.ID, b.Exchange, ours.Revision}), true
}

func (r siteRules) ExportPositions(_ bool, done func([]byte, error)) {
	var exported []byte
	if !r.x.whole {
		positions := map[string]core.Offset{}
		for t, offset := range r.s.positions {
			positions[t.label] = offset
		}
		exported = encodeJSON(positions)
	}
	r.after(r.x.between(0, 2*core.Millisecond), func() { done(exported, nil) })
}

func (r siteRules) ImportPositions(exported []byte, done func(error)) {
	var positions map[string]core.Offset
	err := json.Unmarshal(exported, &positions)
	if r.intercept("ImportPositions") {
		err = errTimeout
	}
	ignored := r.x.plant.name == StalePositions && r.s.state.Phase == standby.Switching
	if err == nil && !r.s.writable() && !ignored {
		clear(r.s.positions)
		for label, offset := range positions {
			if t := r.x.load.topics[label]; t != nil {
				r.s.positions[t] = offset
			}
		}
	}
	r.after(r.x.between(0, 2*core.Millisecond), func() { done(err) })
}

// Inspect treats delayQueue as a stream in which messages wait for the stream that their key names. It takes the
// coordinator's decisions from the load.
func (r siteRules) Inspect(name string, _ bool) standby.Inspection {
	if name != delayQueue {
		return standby.Inspection{Committed: func(producer int64, _ int16) bool { return r.x.load.decided[producer] }}
	}
	return standby.Inspection{Destination: func(_ core.Offset, r *core.Record) (string, bool) { return string(r.Key), true }}
}

func (r siteRules) TakeOver(_ standby.State, done func(error)) {
	var err error
	if r.intercept("TakeOver") {
		err = errTimeout
	}
	r.after(r.x.between(0, 50*core.Millisecond), func() { done(err) })
}

// documents returns the copied documents of a node in a form that is the same in both clusters. It omits bindings
// that refer to something that no longer exists.
func (h *host) documents() map[string]string {
	all := map[string]string{}
	for _, d := range withPrefix(h.n.Docs, exchangePrefix) {
		all[d.Key] = string(d.Value)
	}
	for _, d := range withPrefix(h.n.Docs, bindingPrefix) {
		var b binding
		if json.Unmarshal(d.Value, &b) != nil || h.n.Docs[b.Exchange].Revision != b.Revision {
			continue
		}
		for _, s := range h.n.Streams {
			if s.ID == b.Stream && !strings.HasPrefix(s.Name, standby.LostPrefix) {
				all[d.Key] = fmt.Sprintf("%s to %s", b.Exchange, s.Labels)
			}
		}
	}
	return all
}
