package bulkapi

import (
	"context"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/monitor"
	"trine/internal/util/memory"
)

// RequestBytesMax is the size limit of a produce request, unless the node's limit for all requests is lower.
const RequestBytesMax = core.RequestBytesMax

// transferTimeout limits each upload, download and wait for acknowledgments.
const transferTimeout = 30 * time.Second

// Options are the dependencies and limits of an API. All are required.
type Options struct {
	Cluster     front.Cluster
	Gate        *auth.Gate
	Survey      *monitor.Survey
	Shares      *sharing.Book
	Protocols   map[interop.Protocol]bulk.Protocol // those that are enabled on this node
	Subscribers *Subscribers

	Account    *memory.Account
	RequestMax int // the size limit of a produce request, in bytes

	// Authenticate returns the sender of a request. A subscription calls it again for as long as it lasts.
	Authenticate func(*http.Request) (*monitor.Viewer, error)
	// CheckWritable returns an error for the named operation if the cluster is read-only.
	CheckWritable func(op string) error
}

// API has the handlers of the bulk routes. A handler that takes a ResponseWriter applies its own limits of size and
// time, and has written the response unless it returns an error.
type API struct {
	o       Options
	running context.Context
}

// New returns an API whose subscriptions end when ctx does.
func New(ctx context.Context, o Options) *API {
	return &API{o: o, running: ctx}
}

func (a *API) protocol(t *bulk.Target) (bulk.Protocol, error) {
	if p := a.o.Protocols[t.Protocol]; p != nil {
		return p, nil
	}
	return nil, core.Fail("access "+t.Kind, core.Invalid, "%s is disabled on this node; send the request to another node", t.Protocol)
}

// authorize returns an error, and records the refusal, unless the caller has all the given permissions.
func (a *API) authorize(r *request, v *monitor.Viewer, needs ...auth.Need) error {
	err := a.o.Gate.Check(v.Principal, needs...)
	auth.RecordDenial(r.Request, err)
	return err
}
