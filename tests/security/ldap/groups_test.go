//go:build full

package ldap

import (
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/service/auth"
	"trine/internal/service/auth/ldap"
	"trine/tests/support/nodes"
)

// sid returns the security identifier with a relative ID in a domain, in LDIF's encoding.
func sid(domain, id byte) string {
	return base64.StdEncoding.EncodeToString([]byte{1, 3, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, domain, 0, 0, 0, id, 2, 0, 0})
}

// membershipEntries has users whom groups contain in other ways than by their DN, and one with 600 groups.
func membershipEntries() string {
	var b strings.Builder
	for name, attributes := range map[string]string{"windows": "objectSid:: " + sid(7, 99) + "\nprimaryGroupID: 513\n",
		"foreign": "objectSid:: " + sid(8, 99) + "\nprimaryGroupID: 513\n", "unix": "", "primary": "gidNumber: 700\n", "busy": ""} {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: account\nobjectClass: extensibleObject\nuid: %s\nuserPassword: %s\n%s\n",
			userDN(name), name, password(name), attributes)
	}
	fmt.Fprintf(&b, "dn: cn=nameless,%s\nobjectClass: person\nsn: x\nuserPassword: %s\n\n", people, password("nameless"))
	fmt.Fprintf(&b, "dn: %s\nobjectClass: device\nobjectClass: extensibleObject\nobjectSid:: %s\n\n", groupDN("domain"), sid(7, 1))
	fmt.Fprintf(&b, "dn: %s\nobjectClass: posixGroup\ngidNumber: 700\nmemberUid: unix\n\n", groupDN("posix"))
	group := func(name, member string) {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: groupOfNames\nmember: %s\n\n", groupDN(name), member)
	}
	group("everyone", groupDN("domain"))
	for i := range 600 { // slapd returns 500 entries for a search
		group(fmt.Sprint("many", i), userDN("busy"))
	}
	group("first", groupDN("many0"))
	group("last", groupDN("many599"))
	return b.String()
}

func TestEveryKindOfMembershipIsFound(t *testing.T) {
	t.Parallel()
	d := startDirectoryWith(t, membershipEntries(), false)
	common := map[string]string{"servers.1": d.host, "port": plainPort, "timeout": "60000", "group_lookup_base": groups,
		"user_dn_pattern": "uid=${username}," + people}
	secure := "ssl_options.cacertfile=" + d.caFile + " ssl_options.sni="
	for _, c := range []struct{ user, groups, settings, want string }{
		{"bob", "admins", "group_lookup_base=" + people, "[admins]"},
		{"busy", "many599 admins", "", "[many599]"},
		{"busy", "first last", "", "[first last]"},
		{"windows", "domain everyone admins", "", "[domain everyone]"},
		{"foreign", "domain everyone", "", "[]"},
		{"UNIX", "posix", "groups.posix.member_attribute=memberUid", "[posix]"},
		{"primary", "posix", "groups.posix.member_attribute=memberuid", "[posix]"},
		{"bob", "posix", "groups.posix.member_attribute=memberUid", "[]"},
		{"nameless", "posix", "groups.posix.member_attribute=memberUid user_dn_pattern=cn=${username}," + people, "[posix (deny rules only)]"},
		{"bob", "admins absent", "", "[absent (deny rules only) admins]"},
		{"bob", "admins", "use_ssl=true port=" + tlsPort + " " + secure + commonName, "[admins]"},
		{"bob", "admins", "use_starttls=true " + secure + commonName, "[admins]"},
		{"bob", "admins", "use_starttls=true " + secure + "other.example", "certificate is valid for " + commonName},
	} {
		settings := maps.Clone(common)
		for name := range strings.FieldsSeq(c.groups) {
			settings["groups."+name+".dn"], settings["groups."+name+".rules.1"] = groupDN(name), "deny all topic payroll"
		}
		for setting := range strings.FieldsSeq(c.settings) {
			name, value, _ := strings.Cut(setting, "=")
			settings[name] = value
		}
		backend := nodes.Must(ldap.Open(nodes.Must(ldap.Parse(settings))(t)))(t)
		id, err := backend.Authenticate(t.Context(), auth.Credentials{User: c.user, Password: password(c.user)})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(id.Groups)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s in %s with %q: got %s, want %s", c.user, c.groups, c.settings, got, c.want)
		}
	}
}

func TestMissingGroupDeniesAndIsReported(t *testing.T) {
	t.Parallel()
	d := startDirectory(t)
	settings := withGroups(d.searchSettings())
	settings["auth_ldap.groups.all.dn"], settings["auth_ldap.groups.all.rules.1"] = "*", "allow all topic *"
	b := startBroker(t, settings)
	rename := func(from, to string) {
		check(t, d.asService(func(c *goldap.Conn) error {
			return c.ModifyDN(goldap.NewModifyDNRequest(groupDN(from), "cn="+to, true, ""))
		}))
	}
	report := func() string {
		login, _ := b.checkLogin(t, administrator, "carol", password("carol"), "--topic", "dev-frozen", "--topic", "other", "--operation", "write")
		status, _ := b.trine(administrator, "status")
		response := nodes.Must(http.Get("http://" + administrator + "@" + b.host + ":15672/metrics"))(t)
		defer response.Body.Close()
		_, metric, _ := strings.Cut(string(nodes.Must(io.ReadAll(response.Body))(t)), "\ntrine_auth_groups_missing")
		return login + status + fmt.Sprintf("%.20s", metric)
	}
	rename("developers", "engineers")
	expect(t, report(), `Denied: write to topic "dev-frozen"`, `Allowed: write to topic "other"`, "developers (deny rules only)", "Tags: none",
		"DEGRADED", `ldap group "developers" not found`, "auth_ldap.groups.developers.dn", `{backend="ldap"} 1`)
	expect(t, b.process.Output(), "LDAP group not found", "group=developers")
	rename("engineers", "developers")
	expect(t, report(), `Allowed: write to topic "dev-frozen"`, `{backend="ldap"} 0`)
}

func TestPingFindsMissingGroupWithoutLogins(t *testing.T) {
	t.Parallel()
	d := startDirectory(t)
	backend := nodes.Must(ldap.Open(nodes.Must(ldap.Parse(map[string]string{"servers.1": d.host, "port": plainPort, "timeout": "60000",
		"other_bind.user_dn": serviceDN, "other_bind.password": servicePassword,
		"groups.denies.dn": groupDN("absent"), "groups.denies.rules.1": "deny all topic *",
		"groups.allows.dn": groupDN("absent"), "groups.allows.rules.1": "allow all topic *",
		"groups.exists.dn": groupDN("admins"), "groups.exists.rules.1": "deny all topic *"}))(t)))(t)
	check(t, backend.Ping(t.Context()))
	if got := fmt.Sprint(backend.MissingGroups()); got != "[denies]" {
		t.Errorf("the missing groups are %s, want [denies]", got)
	}
}
