package driver

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/standby/driver/rules"
)

const (
	probeTimeout   = 5 * time.Second
	secretBytes    = 32
	listedNamesMax = 5
)

var errServeReads = errors.New("--serve-reads does not apply to a selection, whose clusters always accept clients")

// Create implements links.Driver. It makes this cluster the standby of the cluster at spec.From.
func (d *Driver) Create(ctx context.Context, name string, spec links.Spec, _ auth.Principal) (json.RawMessage, []core.Change, error) {
	c, advertised, err := configOf(spec)
	if err != nil {
		return nil, nil, invalid("create link", err)
	}
	if err := front.Agreed(ctx, d.cluster); err != nil {
		return nil, nil, err
	}
	if c.Site, err = d.site(ctx); err != nil {
		return nil, nil, err
	}
	selection := d.newRules(&c)
	defer selection.Close()
	if c.whole() {
		err = d.checkEmpty()
	} else {
		err = selection.Prepare(ctx)
	}
	if err != nil {
		return nil, nil, err
	}
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte(spec.User+":"+spec.Password))
	client, err := d.newPeerClient(c.Peer, login)
	if err != nil {
		return nil, nil, err
	}
	defer client.close()
	primaryURL, err := identifyPrimary(ctx, client, &c)
	if err != nil {
		return nil, nil, invalid("create link", err)
	}
	// The offer lets the primary verify that the advertised URLs lead to this cluster.
	if err := d.putOffer(ctx, offer{Name: name, Config: c}); err != nil {
		return nil, nil, err
	}
	theirs := c
	theirs.Site, theirs.PeerSite, theirs.Peer = c.PeerSite, c.Site, advertised
	register := &caller{client: client, route: registerRoute}
	register.stall.Store(int64(stallTimeoutMax)) // the primary calls back meanwhile
	if _, err := register.callAt(ctx, primaryURL, marshal(offer{Name: name, Config: theirs})); err != nil {
		return nil, nil, invalid("create link", fmt.Errorf("the primary refused the link: %w", err))
	}
	return marshal(c), append(d.linkDocuments(), standby.Init(standby.Joining, selection, d.o.Clock().Wall)...), nil
}

func invalid(op string, err error) error { return core.Fail(op, core.Invalid, "%v", err) }

func (d *Driver) newRules(c *config) *rules.Rules {
	return rules.New(rules.Options{Core: d.o.Core, Choice: c.choice(), Survey: d.o.Survey, Post: d.env.post, Log: d.o.Log})
}

// configOf validates the spec of a new link. It returns the local configuration, and how the primary reaches this cluster.
func configOf(spec links.Spec) (c config, advertised endpoint, err error) {
	c = config{Secret: make([]byte, secretBytes), Topics: spec.Topics, Queues: spec.Queues, VHost: spec.VHost,
		ServeReads: spec.ServeReads, Peer: endpoint{spec.From, spec.Security()}}
	_, _ = rand.Read(c.Secret) // never fails
	advertised = c.Peer
	advertised.URLs, advertised.CA = spec.Advertise, spec.AdvertiseCA
	choice := c.choice()
	switch {
	case spec.Mechanism != "" || spec.Management != "":
		err = errors.New("a standby link has no SASL mechanism and no management URL")
	case spec.User == "" && spec.Password == "":
		err = errors.New("administrator credentials for the primary are required; specify --from-user")
	case spec.VHost != "" && len(spec.Queues) == 0:
		err = errors.New("--vhost requires --queue; to select all queues of the virtual host, add --queue '*'")
	case spec.ServeReads && !c.whole():
		err = errServeReads
	default:
		err = joinFailures([]error{choice.Check(), c.Peer.normalize("--from"), advertised.normalize("--advertise")})
	}
	return c, advertised, err
}

// checkEmpty returns an error if this cluster has topics or queues, which a standby of a whole cluster cannot keep.
func (d *Driver) checkEmpty() error {
	var names []string
	for _, s := range d.o.Core.Streams().List("") {
		if o := sharing.ObjectOf(s); !o.Internal && o.Kind != "" && s.Owner == (core.Owner{}) {
			o.Part = ""
			names = append(names, describeObject(o))
		}
	}
	if names = slices.Compact(names); len(names) == 0 {
		return nil
	}
	found := strings.Join(names[:min(len(names), listedNamesMax)], ", ")
	if more := len(names) - listedNamesMax; more > 0 {
		found += fmt.Sprintf(" and %d more", more)
	}
	return core.Fail("create link", core.Exist, "a standby of a whole cluster must be empty, but this cluster has %s; "+
		"run the command on the new standby, or copy a selection with --topic and --queue", found)
}

// linkDocuments returns the changes that delete the engine's documents, except for its state, and any offer.
func (d *Driver) linkDocuments() (changes []core.Change) {
	for _, document := range d.o.Core.Documents(standby.Prefix) {
		if document.Key != standby.StateKey {
			changes = append(changes, core.Change{Key: document.Key})
		}
	}
	return changes
}

// answer is the result of a request to one URL.
type answer struct {
	url  string
	body []byte
	err  error
}

// probe sends a request to all URLs at once. The channel receives one answer for each.
func probe(ctx context.Context, client *peerClient, route string) <-chan answer {
	answers := make(chan answer, len(client.urls))
	for _, url := range client.urls {
		go func() {
			body, err := (&caller{client: client, route: route}).callAt(ctx, url, nil)
			answers <- answer{url, body, err}
		}()
	}
	return answers
}

// verify sends a request to all URLs, and returns the successful answers. A node may be down, but it is an error if
// all are, or if any URL is evidently wrong.
func verify(ctx context.Context, client *peerClient, route string) (succeeded []answer, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errStalled)
	defer cancel()
	failures := make([]error, len(client.urls))
	answers := probe(ctx, client, route)
	for range client.urls {
		a := <-answers
		insecure := core.KindOf(a.err) == core.Invalid || a.err != nil && strings.Contains(a.err.Error(), "TLS handshake")
		r, refused := errors.AsType[*refusal](a.err)
		switch {
		case insecure || refused && r.status < http.StatusInternalServerError:
			return nil, a.err
		case a.err == nil:
			succeeded = append(succeeded, a)
		}
		failures[slices.Index(client.urls, a.url)] = a.err
	}
	if len(succeeded) == 0 {
		return nil, joinFailures(failures)
	}
	return succeeded, nil
}

// verifyPeer checks that the URLs in c lead to the other cluster.
func (d *Driver) verifyPeer(ctx context.Context, c *config) error {
	client, err := d.linkClient(c)
	if err != nil {
		return err
	}
	defer client.close()
	_, err = verify(ctx, client, stateRoute)
	return err
}

// identifyPrimary sets c.PeerSite, and returns the URL of a node that has answered.
func identifyPrimary(ctx context.Context, client *peerClient, c *config) (url string, err error) {
	answers, err := verify(ctx, client, identifyRoute)
	switch {
	case refusedWith(err, http.StatusUnauthorized):
		return "", fmt.Errorf("failed to log in to the primary: %w", err)
	case refusedWith(err, http.StatusForbidden):
		return "", fmt.Errorf("the user is not an administrator of the primary: %w", err)
	case err != nil:
		return "", fmt.Errorf("failed to contact the primary: %w", err)
	}
	for _, a := range answers {
		var id identity
		switch err := json.Unmarshal(a.body, &id); {
		case err != nil || id.Site == 0:
			return "", fmt.Errorf("%s is not a Trine node", a.url)
		case id.Site == c.Site:
			return "", fmt.Errorf("%s is a node of this cluster, or of a copy of its data directories; "+
				"run the command on the standby, with the primary in --from", a.url)
		case c.PeerSite != 0 && id.Site != c.PeerSite:
			return "", fmt.Errorf("%s and %s belong to different clusters", answers[0].url, a.url)
		}
		c.PeerSite = id.Site
	}
	return answers[0].url, nil
}

// Update implements links.Driver. It changes how this cluster reaches the other one.
func (d *Driver) Update(ctx context.Context, link links.Link, spec links.Spec) (json.RawMessage, error) {
	const op = "update link"
	c, err := parseConfig(link)
	switch {
	case err != nil:
		return nil, err
	case spec.User+spec.Password+spec.Mechanism+spec.Management != "":
		return nil, core.Fail(op, core.Invalid, "a standby link authenticates with its own secret, and takes no login")
	case len(spec.Advertise) > 0 || spec.AdvertiseCA != "":
		return nil, core.Fail(op, core.Invalid, "to change the addresses of this cluster, update the link in the other cluster with --from")
	case len(spec.Topics)+len(spec.Queues) > 0 || spec.VHost != "":
		return nil, core.Fail(op, core.Invalid, "the selection of a link cannot be changed")
	case spec.ServeReads && !c.whole():
		return nil, invalid(op, errServeReads)
	}
	c.Peer, c.ServeReads = endpoint{spec.From, spec.Security()}, spec.ServeReads
	if err := c.Peer.normalize("--from"); err != nil {
		return nil, invalid(op, err)
	}
	if err := d.verifyPeer(ctx, &c); err != nil {
		return nil, invalid(op, fmt.Errorf("failed to contact the other cluster: %w", err))
	}
	return marshal(c), nil
}
