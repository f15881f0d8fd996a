package admin

import (
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
)

// Shared is what clients of one protocol are shown of another's. Names have their protocol
// before them: kafka/orders.
type Shared struct {
	Name string `json:"name"` // as its owner calls it
	With string `json:"with"` // as the others do
	Logs int    `json:"logs"`
}

// Share asks for others to be shown something, or for them not to be any more. Each is a protocol,
// to share under another name there with that behind it: amqp/orders.eu.
type Share struct {
	With []string `json:"with"`
}

func (a *Admin) shared(c *side, r *http.Request) (any, error) {
	name := r.URL.Query().Get("name")
	all := []Shared{}
	for _, v := range c.shared.All() {
		if of := string(v.Owner) + "/" + v.Of; name == "" || name == of {
			all = append(all, Shared{Name: of, With: string(v.With) + "/" + v.Name, Logs: len(v.Logs)})
		}
	}
	return all, nil
}

func (a *Admin) share(c *side, r *http.Request, ask Share) (any, error) {
	owner, name, err := owned(r)
	if err != nil {
		return nil, err
	}
	var with []sharing.Wish
	for _, w := range ask.With {
		p, as, _ := strings.Cut(w, "/")
		with = append(with, sharing.Wish{With: sharing.Protocol(p), Name: as})
	}
	return a.changeShared(c, r, func(done func(error)) { c.shared.Share(owner, name, with, done) })
}

func (a *Admin) unshare(c *side, r *http.Request) (any, error) {
	owner, name, err := owned(r)
	if err != nil {
		return nil, err
	}
	var with []sharing.Protocol
	for _, w := range r.URL.Query()["with"] {
		with = append(with, sharing.Protocol(w))
	}
	return a.changeShared(c, r, func(done func(error)) { c.shared.Unshare(owner, name, with, done) })
}

// changeShared answers with what is shared once that changed.
func (a *Admin) changeShared(c *side, r *http.Request, change func(done func(error))) (any, error) {
	if err := front.AwaitDone(r.Context(), change); err != nil {
		return nil, err
	}
	return a.shared(c, r)
}

// owned reads whose a request's name is.
func owned(r *http.Request) (sharing.Protocol, string, error) {
	full := r.URL.Query().Get("name")
	owner, name, ok := strings.Cut(full, "/")
	if !ok {
		return "", "", &core.Error{Op: "share", Name: full, Kind: core.Invalid,
			Detail: "the name must start with its protocol: amqp/, kafka/ or rocketmq/"}
	}
	return sharing.Protocol(owner), name, nil
}
