package core

// The cluster version determines which formats and rules the nodes use together. A node runs only the version of its
// own release and that of the previous one. It replays older metadata by the rules of its time (catalog/replay.go), and
// raises it to OldestVersion before it serves.
const (
	// ClusterVersion is the newest version that this release supports.
	ClusterVersion = 19
	// OldestVersion is the newest version of the previous release, PreviousRelease.
	OldestVersion = 18
	// PreviousRelease is the only release whose nodes can share a cluster with those of this one.
	PreviousRelease = "0.13.0"
)

// SafeDefaultsVersion is the cluster version from which a cluster replicates by default, and no default limit discards messages.
const SafeDefaultsVersion = 19

// NeedsVersion is the error of an operation that the cluster's version does not allow yet.
func NeedsVersion(op string, version int) *Error {
	return Fail(op, Invalid, "requires cluster version %d; upgrade all nodes to a release that supports it, "+
		"then run `trine cluster raise`", version)
}
