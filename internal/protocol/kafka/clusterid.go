package kafka

import (
	"encoding/base64"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
)

// ClusterID returns the cluster's ID, or nil if it has none yet. The first caller generates it.
func ClusterID(c front.Cluster, draw func() [16]byte) *string {
	if d, ok := c.Get(reconcile.ClusterIDKey); ok {
		id := string(d.Value)
		return &id
	}
	id := draw()
	text := base64.RawURLEncoding.EncodeToString(id[:])
	c.Put([]core.Change{{Key: reconcile.ClusterIDKey, Value: []byte(text), Expect: core.NoRevision}},
		func(core.Revision, error) {})
	return nil
}
