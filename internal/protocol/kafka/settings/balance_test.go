package settings

import (
	"testing"

	"trine/internal/core"
)

func TestGroupCoordinatorReturnsOnlyAfterDefaultSessionsHaveExpired(t *testing.T) {
	const offsets = "kafka/__consumer_offsets/7"
	for _, test := range []struct {
		balance Balance
		stream  string
		want    core.Time
	}{
		{Balance{}, "kafka/orders/0", 10 * core.Second},
		{Balance{}, offsets, core.Minute},
		{Balance{After: 5 * core.Minute}, offsets, 5 * core.Minute},
		{Balance{Never: true}, offsets, -1},
	} {
		if got := test.balance.TimeFor(test.stream); got != test.want {
			t.Errorf("%+v, %s: got %v, want %v", test.balance, test.stream, got, test.want)
		}
	}
}
