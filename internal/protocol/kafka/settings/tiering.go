package settings

import (
	"strings"
)

// The names of the settings for tiered storage that other packages use.
const (
	RemoteStorage       = "remote.storage.enable"
	RemoteStorageSystem = "remote.log.storage.system.enable"
)

// The settings for delayed uploads (KIP-1241).
const (
	copyLagBytes = "remote.copy.lag.bytes"
	copyLagMs    = "remote.copy.lag.ms"
)

// tiering holds the settings that matter to a topic with tiered storage.
type tiering struct {
	copyDisabled, deleteOnDisable bool
	ms, bytes                     retention
}

// retention is a pair of retention.* and local.retention.*, with Kafka's special values.
type retention struct{ total, local int64 }

const (
	noLimit     = -1
	sameAsTotal = -2
)

func isTrue(v string) bool { return strings.EqualFold(v, "true") }

// checkTiering returns Kafka's error if the settings for tiered storage cannot replace the previous ones.
func (t *Topic) checkTiering(previous *Topic) error {
	value, to, from := t.Written[RemoteStorage], &t.tiering, &previous.tiering
	switch {
	case !t.Tiered && isTrue(strings.TrimSpace(value)) && value != previous.Written[RemoteStorage]:
		return refuse("Invalid value %q for configuration %s: Value must not contain white space", value, RemoteStorage)
	case !t.Tiered && previous.Tiered && !to.deleteOnDisable:
		return refuse("It is invalid to disable remote storage without deleting remote data. If you want to keep the remote " +
			"data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want " +
			"to disable remote storage and delete all remote data, please set " +
			"`remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	case !t.Tiered || previous.Tiered && *to == *from && t.Compact == previous.Compact:
		return nil
	case t.Compact:
		return refuse("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	if err := to.bytes.check("retention.bytes", to.copyDisabled); err != nil {
		return err
	}
	return to.ms.check("retention.ms", to.copyDisabled)
}

func (r retention) check(name string, copyDisabled bool) error {
	const invalid = "Invalid value %d for configuration local.%s: "
	switch {
	case r.local == sameAsTotal || r.local == r.total:
	case r.local == noLimit:
		return refuse(invalid+"Value must not be -1 as %[2]s value is set as %d.", r.local, name, r.total)
	case r.total != noLimit && r.local > r.total:
		return refuse(invalid+"Value must not be more than %[2]s property value: %d", r.local, name, r.total)
	case copyDisabled:
		return refuse("When `remote.log.copy.disable` is set to true, the `local.%s` and `%[1]s` must be set to the identical "+
			"value because there will be no more logs copied to the remote storage.", name)
	}
	return nil
}

// CheckTiering returns an error if a topic's settings for tiered storage cannot replace its previous ones.
// Broker.Topic cannot check this, because every node must load every stored topic.
func (b *Broker) CheckTiering(t, previous *Topic) error {
	begins := t.Tiered && !previous.Tiered || t.Keep.Tier.Upload && !previous.Keep.Tier.Upload
	if begins && !b.Bool(RemoteStorageSystem) {
		return refuse("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	return t.checkTiering(previous)
}
