package backup

import (
	"bytes"
	"fmt"
	"testing"

	"trine/internal/backup/archive"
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

func TestRestrictionsRequireTheirClusterVersion(t *testing.T) {
	keys := map[int]string{14: "gate/blocked/ann", 16: "rocket/forbidden/billing/orders"}
	inVirtualTime(t, map[string]int{"blocked user": 14, "group and topic": 16}, func(t *testing.T, version int) {
		key := keys[version]
		source, c := newCluster(t), newCluster(t)
		source.put(doc(key, "{}"))
		f := source.backup(Choice{})
		c.broker.SetVersion(version - 1)
		authtest.Error(t, "old cluster", authtest.ErrorOf(c.tryRestore(f, Wish{})), fmt.Sprint("requires cluster version ", version))
		c.broker.SetVersion(version)
		c.restore(f, Wish{})
		expect(t, "restored document", c.value(key), "{}")
	})
}

func TestKafkaSettingsRequireTheirClusterVersion(t *testing.T) {
	type row struct {
		key, setting string
		version      int
	}
	inVirtualTime(t, map[string]row{
		"group":  {"kafka/group-settings/billing", "share.delivery.count.limit", 16},
		"topic":  {"kafka/topic/orders", "remote.copy.lag.bytes", 14},
		"broker": {"kafka/broker/all", "log.remote.copy.lag.bytes", 14},
	}, func(t *testing.T, r row) {
		source, c := newCluster(t), newCluster(t)
		source.put(doc(r.key, `{"version":1,"settings":{%q:"9"}}`, r.setting))
		f := source.backup(Choice{})
		c.broker.SetVersion(r.version - 1)
		authtest.Error(t, "old cluster", authtest.ErrorOf(c.tryRestore(f, Wish{})), r.setting+" requires cluster version")
		c.broker.SetVersion(r.version)
		c.restore(f, Wish{})
	})
}

// Releases before 0.10.0 restore the labels as they are in the archive.
func TestArchiveMarksStreamsAsRestored(t *testing.T) {
	inVirtualTime(t, map[string]string{"configured": `{"configured":"721100"}`}, func(t *testing.T, labels string) {
		c := newCluster(t)
		c.define(core.Definition{Name: jobs, Policy: core.Single(core.FlushEach), Labels: []byte(labels)})
		var stored archive.Stream
		authtest.Must(archive.Verify(bytes.NewReader(c.backup(Choice{}).data), func(_ *archive.Reader, k archive.Kind, data []byte) error {
			if k != archive.KindStream {
				return nil
			}
			return archive.Decode(bytes.Clone(data), stored.Fields)
		}))
		expect(t, "labels", string(stored.Labels), `{"configured":"restored"}`)
	})
}
