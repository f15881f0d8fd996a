package management

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// The cluster numbers the imports of definitions files at startup. Each of these documents contains such a number.
const (
	importedFilesPrefix = "cluster/definitions/files/" // by a file's SHA-256: its latest import
	importSourcesPrefix = "cluster/definitions/nodes/" // by node and path: the import of the file that was last read there
)

// ImportResult is what [Server.ImportIfChanged] has done with a file.
type ImportResult int

// The results of an import.
const (
	Imported             ImportResult = iota
	ImportedWithoutUsers              // an earlier release has imported a file, so users and permissions stay
	ImportUnchanged                   // the cluster has imported the file before
	ImportNotPrimary                  // the cluster has the definitions of its primary
)

// ImportIfChanged imports the definitions file that this node has read from path at startup, unless the cluster has
// imported it before. A restart, a new node or the rest of a rolling update thus undoes no later change. A file is
// imported again only if it replaces a newer one at the same path of the same node. Of an unchanged file, only the
// queues and exchanges that a restart can delete are created again.
//
// An error of kind core.Invalid means that retrying will not help.
func (s *Server) ImportIfChanged(ctx context.Context, path string, file []byte) (result ImportResult, err error) {
	cluster := s.f.Core().Cluster()
	nodePrefix := fmt.Sprintf("%s%d/", importSourcesPrefix, s.f.Core().Self().Node)
	fileKey, sourceKey := fmt.Sprintf("%s%x", importedFilesPrefix, sha256.Sum256(file)), nodePrefix+path
	err = s.importAtStartup(ctx, file, func(c *call, o object) (err error) {
		latest := importNumber(cluster.Get(fileKey))
		known := latest > 0 && latest >= importNumber(cluster.Get(sourceKey))
		_, readOnly := cluster.Get(core.ReadOnlyKey)
		switch {
		case readOnly: // the file is recorded, so that it does not override the primary's changes after a promotion
			result = ImportNotPrimary
		case known:
			if result, err = ImportUnchanged, s.restoreTransient(c, o); err == nil {
				err = s.startImportedTransfers(c, o)
			}
		case cluster.Version() < core.SafeDefaultsVersion && len(cluster.List(nodePrefix)) == 0 && s.hasUsersOf(o):
			// Earlier releases imported the file at every start, and did not record it.
			delete(o, "users")
			delete(o, "permissions")
			delete(o, "topic_permissions")
			result, err = ImportedWithoutUsers, s.take(c, o, "")
		default:
			result, err = Imported, s.take(c, o, "")
		}
		if err != nil {
			return err
		}
		return s.update(c, func(tx *front.Tx) error { recordImport(tx, fileKey, sourceKey); return nil })
	})
	return result, err
}

// importNumber returns the number in a document, or 0 if there is none.
func importNumber(d core.Document, _ bool) int {
	n, _ := strconv.Atoi(string(d.Value))
	return n
}

// recordImport records that a source has a file, and gives the file the next number if it is new there.
func recordImport(tx *front.Tx, fileKey, sourceKey string) {
	file, source := importNumber(tx.Get(fileKey)), importNumber(tx.Get(sourceKey))
	if file == 0 || file < source {
		for _, d := range tx.List(importedFilesPrefix) {
			file = max(file, importNumber(d, true))
		}
		file++
		tx.Put(fileKey, []byte(strconv.Itoa(file)))
	}
	if file != source {
		tx.Put(sourceKey, []byte(strconv.Itoa(file)))
	}
}

// hasUsersOf reports whether the cluster has some of the users of a definitions file, and some of its permissions if
// it contains any.
func (s *server) hasUsersOf(o object) bool {
	known := s.known()
	grants := known.Grants()
	users, _ := listOf(o, "users") // the import reports errors
	permissions, _ := listOf(o, "permissions")
	exists := func(u object) bool { _, ok := known.Account(text(u, "name")); return ok }
	granted := func(p object) bool {
		return slices.ContainsFunc(grants, func(g auth.Grant) bool { return g.User == text(p, "user") && g.Tenant == text(p, "vhost") })
	}
	return slices.ContainsFunc(users, exists) && (len(permissions) == 0 || slices.ContainsFunc(permissions, granted))
}

// restoreTransient creates the missing queues of an imported file that are not durable or are auto-delete, its missing
// auto-delete exchanges, and the bindings of both. Without them, publishers would get confirms for messages that no
// queue receives. It skips what the cluster now rejects, for example because a virtual host was deleted.
func (s *server) restoreTransient(c *call, o object) error {
	lists, err := sections(o, "")
	if err != nil {
		return err
	}
	type resource struct{ kind, vhost, name string }
	view, restored := s.f.View(), map[resource]bool{}
	var failure error
	restore := func(kind string, entry object, take func(object, string) (wire.Method, error)) bool {
		err := s.each(c, kind, []object{entry}, "", take)
		if isRejection(err) {
			s.o.Log.Warn("failed to restore an entry of --definitions", "front", "amqp", "err", reason(err))
		} else if failure == nil {
			failure = err
		}
		return err == nil
	}
	for _, x := range lists["exchanges"] {
		r := resource{"exchange", text(x, "vhost"), text(x, "name")}
		if flag(x, "auto_delete") && view.HasHost(r.vhost) && view.Exchange(r.vhost, r.name) == nil {
			restored[r] = restore(r.kind, x, s.takeExchange)
		}
	}
	for _, q := range lists["queues"] {
		r := resource{"queue", text(q, "vhost"), text(q, "name")}
		d, err := queueDeclaration(q)
		if err == nil && (!d.Durable || d.AutoDelete) && view.HasHost(r.vhost) && view.Queue(r.vhost, r.name) == nil {
			restored[r] = restore(r.kind, q, s.takeQueue)
		}
	}
	for _, b := range lists["bindings"] {
		vhost := text(b, "vhost")
		if restored[resource{"exchange", vhost, text(b, "source")}] || restored[resource{text(b, "destination_type"), vhost, text(b, "destination")}] {
			restore("binding", b, s.takeBinding)
		}
	}
	return failure
}

// startImportedTransfers applies Options.Autostart to the shovels and upstreams that are still as the file defines them.
func (s *server) startImportedTransfers(c *call, o object) error {
	parameters, err := listOf(o, "parameters")
	if err != nil || !s.o.Autostart {
		return err
	}
	return s.update(c, func(tx *front.Tx) error {
		for _, entry := range parameters {
			p := topology.Parameter{VHost: text(entry, "vhost"), Component: text(entry, "component"), Name: text(entry, "name")}
			if p.Value, err = json.Marshal(entry["value"]); err != nil {
				return bad(err.Error())
			}
			if stored, _ := tx.Get(topology.ParameterKey(p.VHost, p.Component, p.Name)); bytes.Equal(stored.Value, p.Value) {
				s.importParameter(c, p)
			}
		}
		return nil
	})
}
