package auth_test

import (
	"testing"
	"time"

	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
)

func TestDenialSuggestsOnlyCommandsThatApplyToThePrincipal(t *testing.T) {
	issuer := oauthtest.New(t)
	g, b := opened(t, auth.Options{OAuth: issuer.Verifier()})
	put(t, b, user(t, "ann", "secret"), user(t, "*", "secret"))
	token, err := g.LoginToken(t.Context(), issuer.Token("ann", time.Hour), far)
	if err != nil {
		t.Fatal(err)
	}
	token.Token.Prefix = "rabbitmq." // the test issuer has none
	group := auth.Need{Resource: auth.Resource{Type: auth.Group, Name: "g"}, Op: auth.Read}
	queue := auth.Need{Resource: auth.Resource{Type: auth.Queue, Tenant: "/", Name: "amq.gen-x"}, Op: auth.Read}
	write := func(exchange string) auth.Need {
		return auth.Need{Resource: auth.Resource{Type: auth.Exchange, Tenant: "/", Name: exchange}, Op: auth.Write}
	}
	const generated = " (the name is generated, so the permission must cover every generated name)"
	s := g.Snapshot()
	for want, d := range map[string]*auth.Denial{
		`user "ann" may not read group "g"; to allow it: trine acl allow ann --group g`: s.Denial(token, group),
		`user "*" may not read group "g"`:                                               s.Denial(local("*"), group), // the rule would apply to everyone
		`user "bob" may not read group "g": user not found`:                             s.Denial(local("bob"), group),

		`user "ann" requires the monitoring or administrator tag: ` +
			`the token lacks the scope rabbitmq.tag:monitoring`: auth.MissingTag(token, nil, auth.MonitoringTag),
		`user "ann" may not read queue "amq.gen-x" in virtual host "/": ` +
			`the token lacks the scope rabbitmq.read:%2F/amq.gen-*` + generated: s.Denial(token, queue),
		`user "ann" may not read queue "amq.gen-x" in virtual host "/"` + generated +
			`; to allow it: trine user grant ann --vhost / --add --read '^amq\.gen-'`: s.Denial(local("ann"), queue),
		`user "ann" may not write to exchange "amq.default" in virtual host "/" (this permission allows publishing to every ` +
			`queue in the virtual host); to allow it: trine user grant ann --vhost / --add --write '^amq\.default$'`: s.Denial(local("ann"), write("amq.default")),
		`user "ann" may not write to exchange "amq.topic" in virtual host "/" with routing key "a/b": the token lacks the ` +
			`scope rabbitmq.write:%2F/amq.topic/a%2Fb`: auth.DenialIn(auth.MissingRoutingKey(token, write("amq.topic"), "a/b")),
		`user "ann" may not access virtual host "v"; to allow it: trine user grant ann --vhost v --add`: s.Denial(local("ann"), auth.VHostAccess("v")),
	} {
		if got := d.Message(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestRuleStoredUnderEarlierIDsIsOneACL(t *testing.T) {
	g, b := opened(t, auth.Options{})
	for id, cluster := range map[string]string{"0123": "kafka-cluster", "rocket-4567": ""} {
		change, err := auth.PutRules(auth.ACLPrefix+id, []auth.Rule{{Effect: auth.Allow, Principals: []string{"ann"},
			Types: []auth.Type{auth.Cluster}, Pattern: auth.Pattern{Kind: auth.Any, Text: cluster}}})
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, change)
	}
	acls := g.Snapshot().ACLs()
	if len(acls) != 1 {
		t.Fatalf("got %+v, want one ACL", acls)
	}
	put(t, b, acls[0].Remove()...)
	if left := g.Snapshot().Rules(auth.ACLPrefix); len(left) > 0 {
		t.Errorf("%+v remain after the deletion", left)
	}
}
