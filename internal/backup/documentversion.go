package backup

import (
	"strings"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
	"trine/internal/util/pcre"
)

// restrictions are the documents that deny access, with the cluster version from which all nodes enforce them.
var restrictions = []struct {
	prefix, description string
	version             int
}{
	{"gate/blocked/", "blocked users", 14},
	{"rocket/forbidden/", "the read restrictions of RocketMQ groups", 16},
}

// checkVersion rejects a document that older nodes of this cluster would ignore.
func (r *restoring) checkVersion(d archive.Document) error {
	version := r.s.c.Cluster().Version()
	for _, restriction := range restrictions {
		if strings.HasPrefix(d.Key, restriction.prefix) && version < restriction.version {
			return core.NeedsVersion("restore "+restriction.description, restriction.version)
		}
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
