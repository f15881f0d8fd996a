// Package highavailability tests the cluster of docs/operate/HIGH-AVAILABILITY.md with default clients, on machines
// with systemd. setup_test.go takes one cluster through the guide's changes, and guide_test.go has the faults.
// subnet_test.go upgrades a cluster and adds a second one, and mistakes_test.go has an operator's mistakes and backups.
// sidecar_test.go has HAProxy beside the applications, and doctor_test.go makes the mistakes that trine doctor must find.
//
// The tests fail if a message is lost or reordered, or if a client waits for one of its own long timeouts. With -v, they
// print every interruption; those times are meaningful only on an otherwise idle machine. Run them as root, after
// `tests/install --long`:
//
//	go test -tags full -v -timeout 60m ./tests/failure/highavailability
//
// HA_CLIENTS is a regular expression that selects clients by name. HA_CPU_LOAD sets the duration of the CPU load
// (default 10m). HA_KEEP is a directory that keeps the logs and data of the machines and clients.
package highavailability
