package topics

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

func TestOnlyOneOfTwoCollidingTopicsIsCreated(t *testing.T) {
	withDefaultReplicas(t, Config{}, func(f *defaultsFixture) {
		var created, refused int
		// Both transactions are planned before either is applied.
		f.node.Cluster().Sync(func(error) {
			for _, name := range []string{"c.1", "c_1"} {
				f.manager.Create(NewTopic{Name: name, Partitions: 1, Replicas: 1}, func(_ *Creation, err error) {
					if err == nil {
						created++
					} else if errcode.Is(err, errcode.InvalidTopicException) {
						refused++
					}
				})
			}
		})
		f.pass(core.Second)
		if names := f.manager.Names(); created != 1 || refused != 1 || len(names) != 1 {
			f.t.Errorf("%d topics were created and %d refused, and the cluster has %v", created, refused, names)
		}
	})
}
