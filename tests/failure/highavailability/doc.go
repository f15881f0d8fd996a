// Package highavailability tests the cluster of docs/operate/HIGH-AVAILABILITY.md, and HAProxy beside the applications,
// with default clients. One test makes mistakes in the installation, which trine doctor must find. The others fail
// if a message is lost or reordered, or if a client waits for one of its own long timeouts. With -v, they print every
// interruption; those times are meaningful only on an otherwise idle machine. Run them as root, after `tests/install --long`:
//
//	go test -tags full -v -timeout 60m ./tests/failure/highavailability
//
// HA_CLIENTS is a regular expression that selects clients by name. HA_CPU_LOAD sets the duration of the CPU load
// (default 10m). HA_KEEP is a directory, with a short path, that keeps the logs and data of the machines and clients.
package highavailability
