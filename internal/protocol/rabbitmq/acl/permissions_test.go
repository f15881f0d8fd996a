package acl

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth"
)

// The permissions of ann in the virtual host shop. Topic permissions restrict only the exchanges w-events and w-mqtt.
var (
	annsPermission = auth.Permission{Configure: "^c-", Write: "^w-", Read: "^r-"}
	annsKeys       = auth.Topic{User: "ann", Tenant: "shop", Write: `^(out\.[a-z]*|out~dot~raw|dotted\.x)$`, Read: `^in\.`}
)

func localRights(c *authtest.Cluster) *Rights {
	c.AddUser("ann")
	c.Store(authtest.Must(auth.Permit("ann", "shop", annsPermission)))
	for _, exchange := range []string{"w-events", "w-mqtt"} {
		keys := annsKeys
		keys.Exchange = exchange
		c.Store(authtest.Must(auth.PermitTopic(keys)))
	}
	return &Rights{Principal: auth.Principal{User: "ann"}, Gate: c.Gate, VHost: "shop", MQTTExchange: "w-mqtt"}
}

// backend is an authorization backend with ann's permissions. It takes a second, so it needs a fake clock.
type backend struct {
	revoked bool
	err     error
}

var backendPatterns = map[string]*regexp.Regexp{
	"configure": regexp.MustCompile(annsPermission.Configure), "write": regexp.MustCompile(annsPermission.Write),
	"read": regexp.MustCompile(annsPermission.Read), "write key": regexp.MustCompile(annsKeys.Write), "read key": regexp.MustCompile(annsKeys.Read)}

func (b *backend) Allows(_ context.Context, q auth.Question) (bool, error) {
	time.Sleep(time.Second)
	if q.Resource != "topic" {
		return !b.revoked && backendPatterns[q.Permission].MatchString(q.Name), b.err
	}
	return q.Name != "w-events" && q.Name != "w-mqtt" || backendPatterns[q.Permission+" key"].MatchString(q.RoutingKey), b.err
}

// delegatedRights returns the rights of a new connection whose checks are decided by b.
func delegatedRights(c *authtest.Cluster, b *backend) *Rights {
	id := &auth.Identity{Name: "ann", Backend: auth.HTTPBackend, Authorizer: auth.NewDecisionCache(b, time.Minute).Delegate(nil)}
	return &Rights{Principal: auth.Principal{User: "ann", Identity: id}.ForClient(""), Gate: c.Gate, VHost: "shop", MQTTExchange: "w-mqtt"}
}

type check func(*Rights) error

func exchange(name string, kind route.Kind) *topology.Exchange {
	return &topology.Exchange{Name: name, Kind: kind}
}

func may(a Access, typ auth.Type, name string) check {
	return func(r *Rights) error { return r.May(a, typ, name) }
}

func know(name string) check { return func(r *Rights) error { return r.MayKnow(auth.Queue, name) } }

func declaration(queue, argument, value string) check {
	return func(r *Rights) error {
		return r.MayAlso(auth.Queue, queue, wire.Table(nil).PutString(argument, value), "x-dead-letter-exchange")
	}
}

func bind(x *topology.Exchange, key string) check {
	return func(r *Rights) error { return r.MayBind(x, key) }
}

func feed(x *topology.Exchange, name string, key *string) check {
	return func(r *Rights) error { return r.MayFeed(x, name, key) }
}

func publish(x *topology.Exchange, key string, headers wire.Table) check {
	return func(r *Rights) error {
		var w Writes
		if err := w.May(r, []byte(x.Name)); err != nil {
			return err
		}
		f := wire.Fields{Headers: headers}
		if headers != nil {
			f.Flags = wire.HasHeaders
		}
		return w.MayKey(r, x, []byte(key), &f)
	}
}

func withKeys(header string, keys ...string) wire.Table {
	var a wire.Array
	for _, key := range keys {
		a = a.PutString(key)
	}
	return wire.Table(nil).PutArray(header, a)
}

// permissionCase is an access, and the part of it that RabbitMQ names in its refusal.
type permissionCase struct {
	check   check
	refused string // empty if the access is allowed
}

func (row permissionCase) expect(t *testing.T, label string, err error) {
	t.Helper()
	want := "ACCESS_REFUSED - " + row.refused + " in vhost 'shop' refused for user 'ann'"
	if row.refused == "" && err != nil || row.refused != "" && (!IsDenial(err) || err.Error() != want || IsUndecided(err)) {
		t.Errorf("%s: got %v, want the refusal %q", label, err, row.refused)
	}
}

var (
	events, mqtt = exchange("w-events", route.TopicKind), exchange("w-mqtt", route.TopicKind)
	direct       = exchange("w-events", route.Direct)
	unrestricted = exchange("w-other", route.TopicKind)

	longestKey = "out." + strings.Repeat("a", wire.ShortMax-4)
)

func longTopic(suffix string) wire.Table {
	return wire.Table(nil).PutString(topickey.Header, strings.Replace(longestKey, ".", "/", 1)+suffix)
}

// permissionCases have the same result for a local user and for one of a backend.
var permissionCases = []permissionCase{
	{may(Configure, auth.Queue, "c-1"), ""},
	{may(Write, auth.Exchange, "w-1"), ""},
	{may(Read, auth.Queue, "r-1"), ""},
	{may(Configure, auth.Queue, "w-1"), "configure access to queue 'w-1'"},
	{may(Write, auth.Exchange, "r-1"), "write access to exchange 'r-1'"},
	{may(Read, auth.Queue, "c-1"), "read access to queue 'c-1'"},
	{may(Write, auth.Exchange, ""), "write access to exchange 'amq.default'"},
	{may(Read, auth.Queue, ""), "read access to queue ''"},

	{know("c-1"), ""},
	{know("w-1"), ""},
	{know("r-1"), ""},
	{know("other"), "configure access to queue 'other'"},

	{declaration("c-1", "x-other", "other"), ""},
	{declaration("r-1", "x-dead-letter-exchange", "w-1"), ""},
	{declaration("c-1", "x-dead-letter-exchange", "w-1"), "read access to queue 'c-1'"},
	{declaration("r-1", "x-dead-letter-exchange", "other"), "write access to exchange 'other'"},

	{bind(events, "in.a"), ""},
	{bind(events, "out.a"), "read access to topic 'out.a' in exchange 'w-events'"},
	{bind(direct, "out.a"), ""},
	{bind(unrestricted, "out.a"), ""},

	{feed(events, "w-events", new("out.a")), ""},
	{feed(events, "w-events", new(longestKey[:wire.ShortMax-1])), ""},
	{feed(events, "w-events", new("in.a")), "write access to topic 'in.a' in exchange 'w-events'"},
	{feed(nil, "w-events", new("in.a")), "write access to topic 'in.a' in exchange 'w-events'"},
	{feed(direct, "w-events", nil), ""},
	{feed(unrestricted, "w-other", nil), ""},

	{publish(events, "out.a", nil), ""},
	{publish(events, "in.a", nil), "write access to topic 'in.a' in exchange 'w-events'"},
	{publish(exchange("other", route.Direct), "out.a", nil), "write access to exchange 'other'"},
	{publish(direct, "in.a", nil), ""},
	{publish(unrestricted, "in.a", nil), ""},
	{publish(events, "out.a", withKeys("CC", "out.b", "out.c")), ""},
	{publish(events, "out.a", withKeys("CC", "in.b", "out.c")), "write access to topic 'in.b' in exchange 'w-events'"},
	{publish(events, "out.a", withKeys("BCC", "out.b", "in.c")), "write access to topic 'in.c' in exchange 'w-events'"},

	// A header can continue a key of the maximum length.
	{publish(events, longestKey, longTopic("b")), ""},
	{publish(events, longestKey, longTopic("/b")), "write access to topic '" + longestKey + ".b' in exchange 'w-events'"},

	// MQTT's exchange checks the unescaped key. Any other checks both forms.
	{publish(mqtt, "dotted~dot~x", nil), ""},
	{publish(mqtt, "in~dot~a", nil), "write access to topic 'in.a' in exchange 'w-mqtt'"},
	{publish(events, "out~dot~raw", nil), ""},
	{publish(events, "in~dot~a", nil), "write access to topic 'in.a' in exchange 'w-events'"},
	{publish(events, "dotted~dot~x", nil), "write access to topic 'dotted~dot~x' in exchange 'w-events'"},
}

func TestLocalUserIsLimitedByPermissions(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	r := localRights(c)
	for i, row := range permissionCases {
		row.expect(t, fmt.Sprint("row ", i), row.check(r))
	}
	allKeys := permissionCase{refused: "write access to all topics in exchange 'w-events'"}
	allKeys.expect(t, "no key", r.MayFeed(events, "w-events", nil))
	allKeys.expect(t, "longest key", r.MayFeed(events, "w-events", &longestKey))
	if err := publish(events, "out.a", wire.Table(nil).PutString("CC", "in.a"))(r); replyCode(err) != wire.PreconditionFailed {
		t.Errorf("CC is not an array: got %v", err)
	}

	c.Store(authtest.Must(auth.Permit("ann", "shop", auth.Permission{Write: `^amq\.default$`, Read: `^amq\.default$`})))
	c.Store(authtest.Must(auth.PermitTopic(auth.Topic{User: "ann", Tenant: "shop", Exchange: "w-events", Write: ".*", Read: "^{client_id}$"})))
	r.ClientID = "meter"
	for i, row := range []permissionCase{
		{may(Write, auth.Exchange, ""), ""},
		{may(Write, auth.Exchange, "other"), "write access to exchange 'other'"},
		{may(Read, auth.Queue, ""), "read access to queue ''"},
		{feed(events, "w-events", nil), ""},
		{bind(events, "meter"), ""},
		{bind(events, "other"), "read access to topic 'other' in exchange 'w-events'"},
	} {
		row.expect(t, fmt.Sprint("changed permissions, row ", i), row.check(r))
	}
}

func TestBackendDecidesLikeLocalPermissions(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	synctest.Test(t, func(t *testing.T) {
		allKeys := permissionCase{feed(events, "w-events", nil), "write access to topic '#' in exchange 'w-events'"}
		for i, row := range append([]permissionCase{allKeys}, permissionCases...) {
			row.expect(t, fmt.Sprint("blocking, row ", i-1), row.check(delegatedRights(c, &backend{}).Blocking(t.Context())))

			r := delegatedRights(c, &backend{})
			err := row.check(r)
			for tries := 0; IsUndecided(err) && tries < 10; tries++ {
				if err = AwaitDecision(t.Context(), err); err == nil {
					err = row.check(r)
				}
			}
			row.expect(t, fmt.Sprint("retrying, row ", i-1), err)
			if IsDenial(err) && auth.DenialIn(err) == nil {
				t.Errorf("row %d: the refusal does not contain the backend's denial", i-1)
			}
		}
	})
}

func TestUnavailableBackendIsNeitherAPermissionNorADenial(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	synctest.Test(t, func(t *testing.T) {
		for access, check := range map[string]check{
			"read access to queue 'r-1'":                           may(Read, auth.Queue, "r-1"),
			"configure access to queue 'c-1'":                      know("c-1"),
			"read access to topic 'in.a' in exchange 'w-events'":   bind(events, "in.a"),
			"write access to topic 'out.a' in exchange 'w-events'": feed(events, "w-events", new("out.a")),
		} {
			want := "INTERNAL_ERROR - " + access + " in vhost 'shop' could not be checked for user 'ann': the authorization backend is unavailable"
			r := delegatedRights(c, &backend{err: errors.New("private address")})
			pending := check(r)
			for i, err := range []error{pending, AwaitDecision(t.Context(), pending), check(r.Blocking(t.Context()))} {
				if !IsUndecided(err) || IsDenial(err) || err.Error() != want || (auth.PendingIn(err) != nil) != (i == 0) {
					t.Errorf("result %d: got %v, want %q", i, err, want)
				}
			}
		}
	})
}

func TestOnlyUsersOfABackendHaveALimitOf256AdditionalKeys(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	synctest.Test(t, func(t *testing.T) {
		for n, want := range map[int]uint16{256: 0, 257: wire.PreconditionFailed} {
			check := publish(events, "out.a", withKeys("CC", strings.Fields(strings.Repeat("out.a ", n))...))
			if err := check(delegatedRights(c, &backend{}).Blocking(t.Context())); (err == nil) != (want == 0) || replyCode(err) != want {
				t.Errorf("%d keys: got %v, want the code %d", n, err, want)
			}
			if err := check(localRights(c)); err != nil {
				t.Errorf("%d keys of a local user: %v", n, err)
			}
		}
	})
}

// countingGate counts the permission checks, and fails them if err is set.
type countingGate struct {
	Gate
	checks int
	err    error
}

func (g *countingGate) Check(p auth.Principal, needs ...auth.Need) error {
	if g.checks++; g.err != nil {
		return g.err
	}
	return g.Gate.Check(p, needs...)
}

func TestChannelRemembersWritePermissionsUntilTheyChange(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	r, gate := localRights(c), &countingGate{Gate: c.Gate}
	r.Gate = gate
	var w Writes
	expect := func(exchange string, allowed bool, checks int) {
		t.Helper()
		gate.checks = 0
		if err := w.May(r, []byte(exchange)); (err == nil) != allowed || gate.checks != checks {
			t.Fatalf("%s: got %v after %d checks, want allowed = %t after %d", exchange, err, gate.checks, allowed, checks)
		}
	}
	expect("other", false, 1)
	expect("other", false, 1)
	for i := range writesMax - 1 {
		expect(fmt.Sprint("w-", i), true, 1)
		expect("w-0", true, 0)
	}
	expect("w-last", true, 1)
	expect("w-0", true, 1) // the cache was full
	c.Store(auth.Forbid("ann", "shop"))
	expect("w-0", false, 1)

	synctest.Test(t, func(t *testing.T) {
		b := &backend{}
		r := delegatedRights(c, b).Blocking(t.Context())
		for i, allowed := range []bool{true, true, false} { // the second check starts a refresh
			if err := w.May(r, []byte("w-0")); (err == nil) != allowed {
				t.Errorf("check %d by a backend: got %v, want allowed = %t", i, err, allowed)
			}
			if i == 0 {
				b.revoked = true
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestNodeWithoutUsersReportsAnInternalError(t *testing.T) {
	r := &Rights{Gate: &countingGate{err: &core.Error{Kind: core.Unavailable}}}
	if err := r.May(Read, auth.Queue, "q"); replyCode(err) != wire.InternalError || IsDenial(err) || IsUndecided(err) {
		t.Errorf("got %v, want an internal error", err)
	}
}

func TestRefusedRoutingKeyOfATokenIsExplainedToOperators(t *testing.T) {
	r := &Rights{Principal: auth.Principal{User: "ann", Token: &oauth.Token{}}, VHost: "shop"}
	const want = `user "ann" may not write to exchange "x" in virtual host "shop" with routing key "k": the token lacks the scope write:shop/x/k`
	if d := auth.DenialIn(r.noTopic(Write, "x", "k")); d == nil || d.Reason() != want {
		t.Errorf("got %v, want %q", d, want)
	}
}
