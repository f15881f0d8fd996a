package main

// repairVersion is the cluster version that adds automatic repair.
const repairVersion = 10

// repairAfter is the cluster-wide delay of automatic repair.
var repairAfter = feature{"repair-after", forVersions(repairVersion, 0, func(c *cluster) error {
	_, err := c.api("PUT", "trine/v1/cluster/repair-after", object{"after_ms": 2_700_000})
	return err
}), func(c *cluster) error { return c.shows("trine/v1/cluster", `"after_ms":2700000`) }}

// repairStaysOff checks that the upgrade of a cluster without automatic repair has not turned it on.
func repairStaysOff(c *cluster) error {
	if c.storedVersion >= repairVersion {
		return nil
	}
	return c.shows("trine/v1/cluster", `"after_ms":0`)
}
