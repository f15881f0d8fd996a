package monitor

import (
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
)

// lastBackupKey is the document with the start of the last complete backup, in milliseconds. Backups and standby links do
// not copy it.
const lastBackupKey = "cluster/last-backup"

// LastBackup returns the start of the last complete backup, or 0 if none was recorded.
func LastBackup(c front.Cluster) core.Stamp {
	d, _ := c.Get(lastBackupKey)
	ms, _ := strconv.ParseInt(string(d.Value), 10, 64)
	return core.Stamp(ms)
}

// RecordBackup returns the change that sets the result of LastBackup.
func RecordBackup(begun core.Stamp) core.Change {
	return core.Change{Key: lastBackupKey, Value: strconv.AppendInt(nil, int64(begun), 10)}
}
