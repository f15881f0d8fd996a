package backup

import (
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth/authtest"
	"trine/internal/util/pcre"
)

func TestLookaheadsRequireTheirClusterVersion(t *testing.T) {
	inVirtualTime(t, map[string]core.Change{
		"policy":     doc("amqp/p/%2F/all", `{"pattern":"^(?!amq)"}`),
		"permission": doc("gate/permission/app//", `{"v":1,"read":"^(?!amq)"}`),
	}, func(t *testing.T, change core.Change) {
		source, c := newCluster(t), newCluster(t)
		source.put(change)
		f := source.backup(Choice{})
		c.broker.SetVersion(pcre.ExtendedVersion - 1)
		authtest.Error(t, "old cluster", authtest.ErrorOf(c.tryRestore(f, Wish{})), "`^(?!amq)` requires cluster version 16")
		c.broker.SetVersion(pcre.ExtendedVersion)
		c.restore(f, Wish{})
		if got := c.value(change.Key); got != string(change.Value) {
			t.Errorf("restored %q, want %q", got, change.Value)
		}
	})
}

func TestReadRestrictionsRequireTheirClusterVersion(t *testing.T) {
	inVirtualTime(t, map[string]string{"group and topic": "rocket/forbidden/billing/orders"}, func(t *testing.T, key string) {
		source, c := newCluster(t), newCluster(t)
		source.put(doc(key, "{}"))
		f := source.backup(Choice{})
		c.broker.SetVersion(readRestrictionVersion - 1)
		authtest.Error(t, "old cluster", authtest.ErrorOf(c.tryRestore(f, Wish{})), "requires cluster version 16")
		c.broker.SetVersion(readRestrictionVersion)
		c.restore(f, Wish{})
		expect(t, "restored document", c.value(key), "{}")
	})
}
