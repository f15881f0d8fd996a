package rules

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/monitor"
	"trine/internal/util/uptime"
)

const (
	exportInterval = time.Second
	// repeatInterval is how often unchanged positions are sent again, for groups that had members on the standby.
	repeatInterval = 30 * time.Second
	exportTimeout  = 2 * time.Second // shorter than the timeout of the poll that waits for it
	importTimeout  = 10 * time.Second
)

// positions is the state that a link transfers outside of streams and documents.
type positions struct {
	Protocols map[interop.Protocol]json.RawMessage `json:"protocols,omitempty"`
	Required  requirements                         `json:"required,omitzero"`
}

// exports remembers the last export.
type exports struct {
	mu      sync.Mutex
	last    []byte
	checked time.Time
	sent    time.Time
}

// replicators calls do for each front end on this node that has consumer positions.
func (r *Rules) replicators(do func(monitor.Replicator, monitor.Link) error) error {
	survey, err := r.o.Survey()
	if err != nil {
		return err
	}
	var errs []error
	for _, front := range survey.Replicators() {
		protocol := front.Protocol()
		errs = append(errs, do(front, monitor.Link{Whole: r.o.Choice.All(), Survey: survey,
			Selects: func(topic string) bool { return r.o.Choice.SelectsTopic(protocol, topic) }}))
	}
	return errors.Join(errs...)
}

// ExportPositions implements standby.Rules.
func (r *Rules) ExportPositions(current bool, done func([]byte, error)) {
	r.background(func() func() {
		data, err := r.export(current)
		return func() { done(data, err) }
	})
}

func (r *Rules) export(current bool) ([]byte, error) {
	e := &r.exports
	e.mu.Lock()
	defer e.mu.Unlock()
	if !current && uptime.Since(e.checked) < exportInterval {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, exportTimeout)
	defer cancel()
	p := positions{Protocols: map[interop.Protocol]json.RawMessage{}, Required: r.requirements()}
	err := r.replicators(func(front monitor.Replicator, link monitor.Link) error {
		data, err := front.ExportPositions(ctx, link)
		if err == nil && data != nil {
			p.Protocols[front.Protocol()] = data
		}
		return err
	})
	if e.checked = uptime.Now(); err != nil && current { // otherwise, the other protocols do not have to wait
		return nil, err
	}
	data, err := json.Marshal(p)
	if err != nil || !current && bytes.Equal(data, e.last) && uptime.Since(e.sent) < repeatInterval {
		return nil, err
	}
	e.last, e.sent = data, e.checked
	return data, nil
}

// ImportPositions implements standby.Rules.
func (r *Rules) ImportPositions(data []byte, done func(error)) {
	r.background(func() func() {
		err := r.importPositions(data)
		return func() { done(err) }
	})
}

func (r *Rules) importPositions(data []byte) error {
	var p positions
	if err := json.Unmarshal(data, &p); err != nil {
		return core.Fail("import consumer positions", core.Invalid, "%v", err)
	}
	r.imported.Lock()
	defer r.imported.Unlock()
	ctx, cancel := context.WithTimeout(r.ctx, importTimeout)
	defer cancel()
	return errors.Join(r.provide(ctx, p.Required), r.replicators(func(front monitor.Replicator, link monitor.Link) error {
		if data := p.Protocols[front.Protocol()]; data != nil {
			return front.ImportPositions(ctx, link, data)
		}
		return nil
	}))
}
