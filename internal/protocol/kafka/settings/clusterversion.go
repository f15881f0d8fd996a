package settings

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// requiredVersions has the cluster version of each setting that earlier releases do not know.
var requiredVersions = map[string]int{
	copyLagBytes:          copyLagVersion,
	copyLagMs:             copyLagVersion,
	"log." + copyLagBytes: copyLagVersion,
	"log." + copyLagMs:    copyLagVersion,
	deliveryLimit:         shareLimitsVersion,
	recordLocks:           shareLimitsVersion,
	renewEnable:           shareLimitsVersion,
}

// CheckVersion returns an error if the settings of a topic, a group or all brokers include one that a node in a cluster
// of the given version may not know.
func CheckVersion(written map[string]string, version int) error {
	for _, name := range slices.Sorted(maps.Keys(written)) {
		if required := requiredVersions[name]; version < required {
			return refuse("%s %s", name, core.NeedsVersion("", required).Detail)
		}
	}
	return nil
}
