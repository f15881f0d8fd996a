package topology

import (
	"log/slog"
	"strings"
	"testing"

	"trine/internal/core"
)

func TestUndecodableVirtualHostMetadataIsLoggedAndIgnored(t *testing.T) {
	var logged strings.Builder
	v := NewView()
	v.Log = slog.New(slog.NewTextHandler(&logged, nil))
	v.Documents([]core.Document{
		{Key: vhostPrefix + "shop", Value: []byte(`[]`), Revision: 1},
		{Key: limitPrefix + "shop", Value: []byte(`{"max-queues":"many"}`), Revision: 2},
	})
	for _, key := range []string{vhostPrefix + "shop", limitPrefix + "shop"} {
		if !strings.Contains(logged.String(), key) {
			t.Errorf("the log does not name %s: %q", key, logged.String())
		}
	}
	if exists, limit := v.HasHost("shop"), v.Limit("shop", "max-queues"); exists || limit >= 0 {
		t.Errorf("exists = %t, limit = %d; want neither", exists, limit)
	}
}
