package reconcile

import (
	"strconv"
	"strings"

	"trine/internal/core"
)

// Releases before 0.10.0 kept a stream's record without maintaining it, and restored it into other streams. In labels
// from before 0.11.0, verifiedField therefore says which stream the record describes, and which replication that stream
// had when it was last compared.

// permanent is the value of verifiedField that needs no verification.
const permanent = "always"

// ClusterIDKey is the key of the document with the cluster's ID. Backups omit it.
const ClusterIDKey = "kafka/cluster"

// Cluster is the part of front.Cluster that is needed to verify a record.
type Cluster interface {
	Get(key string) (core.Document, bool)
}

// identity distinguishes s from any stream that is restored from it. Stream IDs alone repeat across clusters.
func identity(c Cluster, s *core.Stream) string {
	id, _ := c.Get(ClusterIDKey)
	return strconv.FormatUint(uint64(s.ID), 10) + ":" + string(id.Value)
}

// needsVerification reports whether an older release can have invalidated the record of s. A stream with an owner is
// not backed up, and does not survive a restart.
func needsVerification(s *core.Stream) bool {
	return s.Owner == core.Owner{} && string(field(s.Labels, verifiedField)) != permanent
}

// verify reports whether the record of s was written for s, and whether the replication has changed since.
func verify(c Cluster, s *core.Stream) (own, altered bool) {
	if !needsVerification(s) {
		return true, false
	}
	mode, stream, found := strings.Cut(string(field(s.Labels, verifiedField)), ":")
	own = found && strings.HasPrefix(identity(c, s), stream) // the cluster may have had no ID yet
	return own, Mode(mode) != ModeOf(s.Policy)
}
