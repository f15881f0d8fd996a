package health

import (
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/util/english"
)

// backupAgeMax allows for a nightly backup that starts late or takes long.
const backupAgeMax = 26 * time.Hour

// addBackup warns if the cluster has had a complete backup, but no recent one.
func (h *Report) addBackup(last core.Stamp) {
	h.LastBackup = last
	if age := time.Duration(h.At-last) * time.Millisecond; last != 0 && age > backupAgeMax {
		h.Warnings = append(h.Warnings, Warning{Kind: "backup_overdue", Text: fmt.Sprintf(
			"the last complete backup is %s old; check the job that runs trine backup create", english.Count(int(age.Hours()), "hour"))})
	}
}
