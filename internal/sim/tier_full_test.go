//go:build full

package sim

import (
	"maps"
	"testing"
)

func TestTieringSeedIsReproducible(t *testing.T) {
	t.Parallel()
	if a, b := RunTiering(3, nil, ""), RunTiering(3, nil, ""); a.Steps != b.Steps || !maps.Equal(a.Fired, b.Fired) {
		t.Errorf("two runs of one seed differ: %+v and %+v", a, b)
	}
}
