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

// checkVersion rejects a document that older nodes of this cluster would ignore.
func (r *restoring) checkVersion(d archive.Document) error {
	version := r.s.c.Cluster().Version()
	if strings.HasPrefix(d.Key, readRestrictionPrefix) && version < readRestrictionVersion {
		return core.NeedsVersion("restore the read restrictions of RocketMQ groups", readRestrictionVersion)
	}
	for _, idiom := range interop.All() {
		if idiom.Backup.CheckVersion == nil {
			continue
		}
		if err := idiom.Backup.CheckVersion(version, d.Key, d.Value); err != nil {
			return err
		}
	}
	return pcre.CheckVersion(version, auth.Patterns(d.Key, d.Value)...)
}
