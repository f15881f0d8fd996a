package monitor

import (
	"cmp"
	"context"
	"slices"

	"trine/internal/front/interop/sharing"
)

// Reading is a metric of which each node knows a part. Those with equal names and labels are added up.
type Reading struct {
	Name   string  `json:"n"`
	Labels string  `json:"l"` // as a page for Prometheus has them
	Value  float64 `json:"v"`
}

// Meter is a Source that has readings.
type Meter interface {
	Readings(ctx context.Context) ([]Reading, error)
}

// Readings gives those of all nodes together, in order of their names and labels.
func (s *Survey) Readings(ctx context.Context, of sharing.Protocol) ([]Reading, error) {
	all, err := join(ctx, s, ofReadings+"&protocol="+string(of), func(ctx context.Context) ([]Reading, error) {
		return s.ownReadings(ctx, of)
	})
	if err != nil {
		return nil, err
	}
	return sumReadings(all.Items), nil
}

func (s *Survey) ownReadings(ctx context.Context, of sharing.Protocol) ([]Reading, error) {
	return told(s, func(from Source) ([]Reading, error) {
		if m, is := from.(Meter); is && from.Protocol() == of {
			return m.Readings(ctx)
		}
		return nil, nil
	})
}

func sumReadings(all []Reading) []Reading {
	slices.SortFunc(all, func(a, b Reading) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Labels, b.Labels)) })
	sums := all[:0]
	for _, r := range all {
		if n := len(sums); n > 0 && sums[n-1].Name == r.Name && sums[n-1].Labels == r.Labels {
			sums[n-1].Value += r.Value
			continue
		}
		sums = append(sums, r)
	}
	return sums
}
