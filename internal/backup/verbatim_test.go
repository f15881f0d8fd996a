package backup

import (
	"bytes"
	"testing"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/service/auth/authtest"
)

func TestPatternsRestrictionsAndSettingsAreRestored(t *testing.T) {
	const settings = `{"version":1,"settings":{%q:"9"}}`
	inVirtualTime(t, map[string]core.Change{
		"policy":          doc("amqp/p/%2F/all", `{"pattern":"^(?!amq)"}`),
		"permission":      doc("gate/permission/app//", `{"v":1,"read":"^(?!amq)"}`),
		"blocked user":    doc("gate/blocked/ann", "{}"),
		"forbidden topic": doc("rocket/forbidden/billing/orders", "{}"),
		"group":           doc("kafka/group-settings/billing", settings, "share.delivery.count.limit"),
		"broker":          doc("kafka/broker/all", settings, "log.remote.copy.lag.bytes"),
	}, func(t *testing.T, change core.Change) {
		source, c := newCluster(t), newCluster(t)
		source.put(change)
		c.restore(source.backup(Choice{}), Wish{})
		expect(t, "restored document", c.value(change.Key), string(change.Value))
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
