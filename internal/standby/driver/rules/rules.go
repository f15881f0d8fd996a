package rules

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
	"trine/internal/standby"
)

// Options configure Rules. Whole, Class and Stage need only Choice.
type Options struct {
	Core   backup.Core
	Choice backup.Choice // the zero value selects the whole cluster
	Survey func() (*monitor.Survey, error)
	Post   func(func()) // runs callbacks; if nil, they run on any goroutine
	Log    *slog.Logger
}

// Rules describes one link. Whole, Class and Stage are safe for concurrent use.
type Rules struct {
	o       Options
	numbers map[uint32]bool // see interop.Target

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	exports  exports
	imported sync.Mutex // serializes imports
}

var _ standby.Rules = (*Rules)(nil)

// New returns the rules for a link. It starts nothing.
func New(o Options) *Rules {
	r := &Rules{o: o, numbers: map[uint32]bool{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close cancels the calls that are in progress, and waits for them.
func (r *Rules) Close() {
	r.cancel()
	r.running.Wait()
}

// The streams and documents that belong to no protocol.
var (
	commonStreams = interop.Treatments{
		"audit/":   interop.Local, // each cluster records the requests that it has served
		"drill/":   interop.Local,
		"restore/": interop.Local, // a restore fills them, and renames them when it commits
	}
	commonDocuments = interop.Treatments{
		"gate/":        interop.Data, // users, their keys and permissions, and access rules
		"limits/":      interop.Data,
		sharing.Prefix: interop.Dependent,
		"cluster/":     interop.Local,
		"nodes/":       interop.Local, // the secret with which nodes sign requests
		"drill/":       interop.Local,
	}
)

// streamTreatment returns how a whole link treats a stream, and the protocol that owns it, if any.
func streamTreatment(name string) (interop.Treatment, *interop.Idiom) {
	for _, i := range interop.All() {
		if t := i.Standby.Streams.Of(name); t != interop.Unlisted {
			return t, i
		}
	}
	return commonStreams.Of(name), nil
}

// documentTreatment is streamTreatment for documents.
func documentTreatment(key string) (interop.Treatment, *interop.Idiom) {
	for _, i := range interop.All() {
		if t := i.Standby.Documents.Of(key); t != interop.Unlisted {
			return t, i
		}
	}
	return commonDocuments.Of(key), nil
}

// Listed reports whether a protocol or this package has decided how to treat a stream, and a document, with this name.
func Listed(name string) (stream, document bool) {
	s, _ := streamTreatment(name)
	d, _ := documentTreatment(name)
	return s != interop.Unlisted, d != interop.Unlisted
}

// Whole implements standby.Rules.
func (r *Rules) Whole() (whole bool, local []string) {
	if !r.o.Choice.All() {
		return false, nil
	}
	local = slices.Concat(commonStreams.LocalPrefixes(), commonDocuments.LocalPrefixes())
	for _, i := range interop.All() {
		local = slices.Concat(local, i.Standby.Streams.LocalPrefixes(), i.Standby.Documents.LocalPrefixes())
	}
	// A restore has to fail at once, and not when it commits.
	local = slices.DeleteFunc(local, func(prefix string) bool { return prefix == "restore/" })
	slices.Sort(local)
	return true, slices.Compact(local)
}

// Class implements standby.Rules.
func (r *Rules) Class(stream string) standby.Class {
	stream = core.OriginalName(stream)
	switch t, _ := streamTreatment(stream); {
	case t == interop.Local || !r.o.Choice.SelectsStream(stream):
		return standby.NotCopied
	case t == interop.State:
		return standby.StateStream
	}
	return standby.DataStream
}

// NeedsGap implements standby.Rules. An exchange finds its recent messages by counting offsets from the end.
func (r *Rules) NeedsGap(s *core.Stream) bool { return sharing.ObjectOf(s).Kind != "exchange" }

// Inspect implements standby.Rules.
func (r *Rules) Inspect(stream string, ordered bool) standby.Inspection {
	if _, i := streamTreatment(stream); i != nil && i.Standby.Inspect != nil {
		return standby.Inspection(i.Standby.Inspect(stream, ordered && r.o.Choice.All()))
	}
	return standby.Inspection{}
}

// Stage implements standby.Rules.
func (r *Rules) Stage(key string) int {
	switch t, _ := documentTreatment(key); {
	case t == interop.Local || !r.o.Choice.All() && !r.o.Choice.SelectsDocument(key):
		return -1
	case t == interop.Dependent:
		return 1
	}
	return 0
}

// background runs work on its own goroutine, and then the callback that it returns.
func (r *Rules) background(work func() (callback func())) {
	r.running.Go(func() {
		if callback := work(); r.o.Post != nil {
			r.o.Post(callback)
		} else {
			callback()
		}
	})
}
