package schema

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/auth"
)

// The cluster numbers the imports of definitions files at startup. Each of these documents contains such a number.
const (
	importedFilesPrefix = "cluster/definitions/files/" // by a file's SHA-256: its latest import
	importSourcesPrefix = "cluster/definitions/nodes/" // by node and path: the import of the file that was last read there
)

// ImportResult is what [ImportIfChanged] has done with a file.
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
func ImportIfChanged(ctx context.Context, service *operations.Service, path string, file []byte) (result ImportResult, err error) {
	cluster := service.Cluster()
	nodePrefix := fmt.Sprintf("%s%d/", importSourcesPrefix, service.Front.Core().Self().Node)
	fileKey, sourceKey := fmt.Sprintf("%s%x", importedFilesPrefix, sha256.Sum256(file)), nodePrefix+path
	err = atStartup(ctx, service, file, func(s *operations.Session, o object) (err error) {
		latest := importNumber(cluster.Get(fileKey))
		known := latest > 0 && latest >= importNumber(cluster.Get(sourceKey))
		_, readOnly := cluster.Get(core.ReadOnlyKey)
		switch {
		case readOnly: // the file is recorded, so that it does not override the primary's changes after a promotion
			result = ImportNotPrimary
		case known:
			result, err = ImportUnchanged, restore(ctx, s, o)
		case cluster.Version() < core.SafeDefaultsVersion && len(cluster.List(nodePrefix)) == 0 && hasUsersOf(s.Users(), o):
			// Earlier releases imported the file at every start, and did not record it.
			delete(o, "users")
			delete(o, "permissions")
			delete(o, "topic_permissions")
			result, err = ImportedWithoutUsers, importAll(ctx, s, o)
		default:
			result, err = Imported, importAll(ctx, s, o)
		}
		if err != nil {
			return err
		}
		return s.Update(ctx, func(tx *front.Tx) error { recordImport(tx, fileKey, sourceKey); return nil })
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
func hasUsersOf(known *auth.Snapshot, o object) bool {
	grants := known.Grants()
	users, _ := listOf(o, "users") // the import reports errors
	permissions, _ := listOf(o, "permissions")
	exists := func(u object) bool { _, ok := known.Account(apijson.Text(u, "name")); return ok }
	granted := func(p object) bool {
		return slices.ContainsFunc(grants, func(g auth.Grant) bool {
			return g.User == apijson.Text(p, "user") && g.Tenant == apijson.Text(p, "vhost")
		})
	}
	return slices.ContainsFunc(users, exists) && (len(permissions) == 0 || slices.ContainsFunc(permissions, granted))
}

// atStartup parses a definitions file, calls apply with current metadata, and classifies its error.
func atStartup(ctx context.Context, service *operations.Service, file []byte, apply func(*operations.Session, object) error) error {
	o, err := Parse(file)
	if err != nil {
		return &core.Error{Op: "import definitions", Kind: core.Invalid, Err: err}
	}
	if err = service.Sync(ctx); err == nil { // stale metadata would make valid definitions fail
		err = apply(internalSession(service, operations.Startup), o)
	}
	if isRejection(err) {
		return &core.Error{Op: "import definitions", Kind: core.Invalid, Detail: apijson.Reason(err)}
	}
	return err
}

// internalSession returns a session for changes that the node makes itself.
func internalSession(service *operations.Service, origin operations.Origin) *operations.Session {
	return &operations.Session{Service: service, Client: auth.InfoOf(new(http.Request)), Origin: origin, SkipCounts: true}
}

// isRejection reports whether an import has failed in a way that a retry would not change.
func isRejection(err error) bool {
	e, ok := errors.AsType[*apijson.Error](err)
	if !ok || e.Status != http.StatusBadRequest {
		return false
	}
	kind, _ := apijson.Describe(e)
	return kind != core.Unavailable
}

func importAll(ctx context.Context, s *operations.Session, o object) error {
	f, err := decode(o, "", s.Origin)
	if err != nil {
		return err
	}
	return f.apply(ctx, s)
}

func (f *file) apply(ctx context.Context, s *operations.Session) error {
	op, err := f.plan(ctx, s)
	if err != nil {
		return err
	}
	return op.Apply(ctx)
}

// restore creates the missing queues of an imported file that are not durable or are auto-delete, its missing
// auto-delete exchanges, and the bindings of both. Without them, publishers would get confirms for messages that no
// queue receives. It skips what the cluster now rejects, for example because a virtual host was deleted. It also applies
// Service.Autostart to the shovels and upstreams that are still as the file defines them.
func restore(ctx context.Context, s *operations.Session, o object) error {
	f, err := decode(o, "", s.Origin)
	if err != nil {
		return err
	}
	type resource struct {
		vhost, name string
		isQueue     bool
	}
	view, restored := s.Front.View(), map[resource]bool{}
	var failure error
	apply := func(e operations.Entry) bool {
		err := (&file{entries: []operations.Entry{e}}).apply(ctx, internalSession(s.Service, s.Origin))
		if isRejection(err) {
			s.Log.Warn("failed to restore an entry of --definitions", "front", "amqp", "err", apijson.Reason(err))
		} else if failure == nil {
			failure = err
		}
		return err == nil
	}
	for _, entry := range f.entries { // Sections lists bindings last
		switch e := entry.(type) {
		case operations.Exchange:
			if e.AutoDelete && view.HasHost(e.VHost) && view.Exchange(e.VHost, e.Name) == nil {
				restored[resource{e.VHost, e.Name, false}] = apply(e)
			}
		case operations.Queue:
			if (!e.Durable || e.AutoDelete) && view.HasHost(e.VHost) && view.Queue(e.VHost, e.Name) == nil {
				restored[resource{e.VHost, e.Name, true}] = apply(e)
			}
		case operations.Binding:
			if restored[resource{e.VHost, e.Source, false}] || restored[resource{e.VHost, e.Destination, e.ToQueue}] {
				apply(e)
			}
		}
	}
	if failure != nil || !s.Autostart {
		return failure
	}
	return s.Update(ctx, func(tx *front.Tx) error {
		for _, e := range entriesOf[operations.Parameter](f) {
			p := e.Stored()
			if stored, _ := tx.Get(topology.ParameterKey(p.VHost, p.Component, p.Name)); bytes.Equal(stored.Value, p.Value) &&
				slices.Contains(transfer.Components, p.Component) {
				tx.Overwrite(transfer.GiveConsent(p, transfer.Author{Unrestricted: true}))
			}
		}
		return nil
	})
}
