package main

import "time"

// repairVersion is the cluster version that adds automatic repair.
const repairVersion = 10

// repairAfter is the cluster-wide delay of automatic repair.
var repairAfter = feature{"repair-after", forVersions(repairVersion, 0, func(c *cluster) error {
	_, err := c.api("PUT", "trine/v1/cluster/repair-after", object{"after_ms": 2_700_000})
	return err
}), func(c *cluster) error { return c.shows("trine/v1/cluster", `"after_ms":2700000`) }}

// repairStaysOff returns a check that raises the cluster version, after which automatic repair must still be off. Call
// it before anything else raises the version. The check does nothing if the archive already had automatic repair.
func repairStaysOff(c *cluster) (func() error, error) {
	var info struct{ Version int }
	if err := c.getJSON("trine/v1/cluster", &info); err != nil {
		return nil, err
	}
	return func() error {
		if info.Version >= repairVersion {
			return nil
		}
		if err := within(30*time.Second, func() error {
			_, err := c.api("POST", "trine/v1/cluster/version", object{})
			return err
		}); err != nil {
			return err
		}
		return c.shows("trine/v1/cluster", `"after_ms":0`)
	}, nil
}
