package backup

import (
	"strings"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
	"trine/internal/util/pcre"
)

// RocketMQ's read restrictions are enforced by all nodes from this cluster version.
const (
	readRestrictionPrefix  = "rocket/forbidden/"
	readRestrictionVersion = 16
)

// checkVersion rejects a policy, permission or read restriction that older nodes of this cluster would ignore.
func (r *restoring) checkVersion(d archive.Document) error {
	version := r.s.c.Cluster().Version()
	if strings.HasPrefix(d.Key, readRestrictionPrefix) && version < readRestrictionVersion {
		return core.NeedsVersion("restore the read restrictions of RocketMQ groups", readRestrictionVersion)
	}
	patterns := auth.Patterns(d.Key, d.Value)
	for _, idiom := range interop.All() {
		if idiom.Backup.Patterns != nil {
			patterns = append(patterns, idiom.Backup.Patterns(d.Key, d.Value)...)
		}
	}
	return pcre.CheckVersion(version, patterns...)
}
