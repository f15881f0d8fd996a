package bulkapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// targetNotFound returns the error for a name that the caller does not see in any of the protocols. It has one line
// for each likely cause. The error and the recorded refusals depend only on the access rules and on what the caller
// sees, so they do not reveal whether a hidden queue or topic exists.
func (a *API) targetNotFound(r *request, v *monitor.Viewer, op auth.Op, protocols []string) error {
	name, vhost := r.Name, r.VHost
	hints := a.otherNames(v, protocols, vhost, name)
	for _, text := range protocols {
		p, kind := interop.Protocol(text), "topic"
		if p.HasVHosts() {
			kind = "queue"
		} else if vhost != "" {
			continue
		}
		d := a.visibilityDenial(v, op, p, cmp.Or(vhost, "/"), name)
		if d == nil {
			continue
		}
		if hint := fmt.Sprintf("if the %s exists, access is denied: %s", kind, d.Message()); !slices.Contains(hints, hint) {
			hints = append(hints, hint)
			auth.RecordDenial(r.Request, d)
		}
	}
	var err error = &core.Error{Op: "find queue or topic", Name: name, Kind: core.NotExist}
	if len(hints) > 0 {
		err = fmt.Errorf("%w; %s", err, strings.Join(hints, "\n"))
	}
	return err
}

// visibilityDenial returns why a name is hidden from a caller who wants to perform op, or nil if it is not hidden.
func (a *API) visibilityDenial(v *monitor.Viewer, op auth.Op, p interop.Protocol, vhost, name string) *auth.Denial {
	if v.Sees(p, vhost, name) {
		return nil
	}
	rules := a.o.Gate.Snapshot()
	if p.HasVHosts() {
		return rules.Denial(v.Principal, auth.VHostAccess(vhost))
	}
	topic := auth.Resource{Type: auth.Queue, Name: name}
	// The permission for op implies the one to describe, unless a rule denies that.
	return cmp.Or(rules.Denial(v.Principal, auth.Need{Resource: topic, Op: op}),
		rules.Denial(v.Principal, auth.Need{Resource: topic, Op: auth.Describe}))
}

// otherNames returns hints about visible objects that have the name in another protocol, or that are its shared partitions.
func (a *API) otherNames(v *monitor.Viewer, protocols []string, vhost, name string) (hints []string) {
	for _, view := range a.o.Shares.All() {
		if view.Name != name || !view.With.HasVHosts() || view.One || len(view.Logs) == 0 ||
			!slices.Contains(protocols, string(view.With)) || !v.Sees(view.With, "/", view.Queue(0)) {
			continue
		}
		hints = append(hints, fmt.Sprintf("in protocol %s, each partition of this shared topic is a stream queue: use %q to %q",
			view.With, view.Queue(0), view.Queue(len(view.Logs)-1)))
	}
	for _, t := range a.findTargets(v, interop.Names(), vhost, name) {
		hints = append(hints, fmt.Sprintf("a %s with this name exists in protocol %s", t.Kind, t.Protocol))
	}
	return hints
}
