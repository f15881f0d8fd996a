package monitor

import (
	"context"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/background"
)

// Led tells of the streams that this node leads, to all who ask at about the same time.
type Led struct {
	kept Kept[map[core.StreamID]core.Figures]
}

// NewLed asks nobody until it is asked.
func NewLed(log front.Log) *Led {
	l := &Led{}
	l.kept.Ask = func(ctx context.Context) (map[core.StreamID]core.Figures, error) {
		all, err := ledFigures(ctx, log)
		of := make(map[core.StreamID]core.Figures, len(all))
		for _, f := range background.All(all) {
			of[f.Stream] = f
		}
		return of, err
	}
	return l
}

// ledFigures returns the figures of the streams that this node leads.
func ledFigures(ctx context.Context, log front.Log) ([]core.Figures, error) {
	return front.Await(ctx, func(done func([]core.Figures, error)) { log.Figures(func(all []core.Figures) { done(all, nil) }) })
}

// Get gives the streams by their ids. The map is shared.
func (l *Led) Get(ctx context.Context) (map[core.StreamID]core.Figures, error) {
	all, _, err := l.kept.Get(ctx)
	return all, err
}
