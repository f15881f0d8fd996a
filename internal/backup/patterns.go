package backup

import (
	"trine/internal/backup/archive"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
	"trine/internal/util/pcre"
)

// checkPatterns rejects a policy or permission that older nodes of this cluster would ignore.
func (r *restoring) checkPatterns(d archive.Document) error {
	patterns := auth.Patterns(d.Key, d.Value)
	for _, idiom := range interop.All() {
		if idiom.Backup.Patterns != nil {
			patterns = append(patterns, idiom.Backup.Patterns(d.Key, d.Value)...)
		}
	}
	return pcre.CheckVersion(r.s.c.Cluster().Version(), patterns...)
}
