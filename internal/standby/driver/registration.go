package driver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/standby/driver/rules"
)

// offerKey is the document that contains an offer. Each attempt to create a link replaces it.
const offerKey = standby.Prefix + "offer"

// offerLifetime limits how long the secret of an offer is accepted. No command lists offers, so one that a failed
// attempt leaves behind must not remain a credential.
const offerLifetime = time.Hour

var errOfferExpired = &core.Error{Op: "authenticate link", Kind: core.Denied,
	Detail: "the standby did not connect within an hour after the link was created; on the standby, " +
		"promote with --force, delete the link, and create it again"}

// offer is one end of a link that is being created.
type offer struct {
	Name    string `json:"name"`
	Config  config `json:"config"`
	Primary bool   `json:"primary,omitempty"` // the link begins when the other cluster uses the secret

	Expires core.Stamp `json:"expires"`

	revision core.Revision
}

// identity is the response to identifyRoute.
type identity struct {
	Site uint64 `json:"site,string"`
}

func (d *Driver) identify(r *http.Request) (any, error) {
	if err := front.Agreed(r.Context(), d.cluster); err != nil {
		return nil, err
	}
	site, err := d.site(r.Context())
	return identity{site}, err
}

func (d *Driver) readOffer() *offer {
	document, found := d.cluster.Get(offerKey)
	o := &offer{revision: document.Revision}
	if !found || json.Unmarshal(document.Value, o) != nil {
		return nil
	}
	return o
}

// register stores the offer of a new standby, after checking that this cluster can reach it.
func (d *Driver) register(r *http.Request) (any, error) {
	const op = "register standby"
	var o offer
	if err := httpjson.Decode(r.Body, &o); err != nil {
		return nil, err
	}
	site, err := d.site(r.Context())
	if err != nil {
		return nil, err
	}
	c := &o.Config
	choice := c.choice()
	if c.Site != site || c.PeerSite == site || len(c.Secret) < secretBytes || choice.Check() != nil {
		return nil, core.Fail(op, core.Invalid, "the request is malformed, or is meant for another cluster")
	}
	if err := c.Peer.normalize("--advertise"); err != nil {
		return nil, invalid(op, err)
	}
	if _, err := d.replacedBy(&o); err != nil {
		return nil, err
	}
	if _, err := d.o.Manager.Dialer(c.Peer.Security); err != nil {
		c.Peer.CertFile, c.Peer.KeyFile = "", "" // these nodes lack the files, and the standby may not require them
	}
	if err := d.verifyPeer(r.Context(), c); refusedWith(err, http.StatusUnauthorized) {
		return nil, core.Fail(op, core.Invalid, "a URL in --advertise does not lead to the standby: %v", err)
	} else if err != nil {
		return nil, core.Fail(op, core.Invalid, "failed to contact the standby at --advertise: %s",
			strings.ReplaceAll(err.Error(), "--from-ca", "--advertise-ca"))
	}
	o.Primary = true
	return nil, d.putOffer(r.Context(), o)
}

// putOffer stores an offer that is valid for offerLifetime.
func (d *Driver) putOffer(ctx context.Context, o offer) error {
	o.Expires = d.o.Clock().Wall + core.Stamp(offerLifetime.Milliseconds())
	return d.put(ctx, core.Change{Key: offerKey, Value: marshal(o)})
}

// replacedBy returns the existing link that an offer may replace, or nil if there is none, or why the offer is refused.
// A standby is replaced only if it is certainly gone: the new one has its identity, or answers at one of its addresses.
func (d *Driver) replacedBy(o *offer) (*localLink, error) {
	const op = "register standby"
	l := d.readLink()
	if l == nil {
		if others := d.o.Manager.List(""); len(others) > 0 {
			return nil, core.Fail(op, core.Conflict, "it has the %s link %q; finish that migration and delete the link first",
				others[0].Kind, others[0].Name)
		}
		return nil, nil
	}
	sameAddress := slices.ContainsFunc(l.Peer.URLs, func(url string) bool { return slices.Contains(o.Config.Peer.URLs, url) })
	switch {
	case l.state.Phase != standby.Primary || l.readOnly:
		return nil, core.Fail(op, core.Conflict, "it is not a primary: its link %q is in phase %q", l.Name, l.state.Phase)
	case l.Name != o.Name || l.PeerSite != o.Config.PeerSite && !sameAddress:
		return nil, core.Fail(op, core.Conflict, "it already has the standby link %q, and a cluster can have only one; "+
			"to replace that standby, delete the link on the primary first", l.Name)
	}
	return l, nil
}

// acceptOffer creates the primary's end of a link.
func (d *Driver) acceptOffer(ctx context.Context, o *offer) (*localLink, error) {
	if !o.Primary {
		return nil, errNotRunning
	}
	replaced, err := d.replacedBy(o)
	if err != nil {
		return nil, err
	}
	now := d.o.Clock().Wall
	c := &o.Config
	link := links.Link{Name: o.Name, Kind: links.Standby, Created: now, Config: marshal(c),
		Selection: links.Selection{Topics: c.Topics, Queues: c.Queues, VHost: c.VHost}}
	changes := slices.DeleteFunc(d.linkDocuments(), func(c core.Change) bool { return c.Key == offerKey })
	changes = append(changes, core.Change{Key: offerKey, Expect: o.revision})
	initial := standby.Init(standby.Primary, rules.New(rules.Options{Choice: c.choice()}), now)
	if replaced == nil {
		err = d.o.Manager.Store(ctx, link, append(changes, initial...)...)
	} else {
		// The new standby begins with the first term.
		link.Revision, initial[0].Expect = replaced.Revision, replaced.stateRevision
		err = d.o.Manager.Replace(ctx, link, append(changes, initial...)...)
	}
	_ = front.Agreed(ctx, d.cluster)                                    // if this fails, the standby retries
	if l := d.readLink(); l != nil && bytes.Equal(l.Secret, c.Secret) { // a concurrent request may have created it
		return l, nil
	}
	return nil, fmt.Errorf("failed to create the link on the primary: %w", cmp.Or(err, error(errNotRunning)))
}
