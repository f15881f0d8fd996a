//go:build full

package ldap

import (
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/core"
	"trine/internal/server/certtest"
	"trine/internal/service/auth"
	"trine/internal/service/auth/ldap"
	"trine/tests/support/nodes"
)

// activeDirectoryNames are bind names that Active Directory accepts. To slapd, they are invalid DNs.
var activeDirectoryNames = map[string]string{"asmith@corp.example": userDN("alice"), `CORP\asmith`: userDN("alice"),
	`TRUSTED\asmith`: userDN("bob")}

// startBindTranslator starts a proxy to the directory that replaces activeDirectoryNames, and returns its port.
func startBindTranslator(t *testing.T, d *directory) string {
	l := nodes.Must(net.Listen("tcp", d.host+":0"))(t)
	t.Cleanup(func() { l.Close() })
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go func() {
				defer client.Close()
				_ = converse(d.host+":"+plainPort, func(server net.Conn) error { return translateBinds(client, server) })
			}()
		}
	}()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func translateBinds(client, server net.Conn) error {
	go func() { _, _ = io.Copy(client, server) }()
	for {
		message, err := ber.ReadPacket(client)
		if err != nil {
			return err
		}
		if op := message.Children[1]; op.Tag == goldap.ApplicationBindRequest && activeDirectoryNames[op.Children[1].Data.String()] != "" {
			bind := ber.Encode(op.ClassType, op.TagType, op.Tag, nil, "")
			bind.AppendChild(op.Children[0])
			bind.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, activeDirectoryNames[op.Children[1].Data.String()], ""))
			bind.AppendChild(op.Children[2])
			id := message.Children[0]
			message = ber.NewSequence("")
			message.AppendChild(id)
			message.AppendChild(bind)
		}
		if _, err := server.Write(message.Bytes()); err != nil {
			return err
		}
	}
}

func TestFormsOfUsernames(t *testing.T) {
	t.Parallel()
	d := startDirectory(t)
	common := map[string]string{"servers.1": d.host, "port": startBindTranslator(t, d), "timeout": "60000", "group_lookup_base": groups,
		"groups.developers.dn": groupDN("developers")}
	lookup := "dn_lookup_base=" + people + " dn_lookup_attribute="
	service := " dn_lookup_bind.user_dn=" + serviceDN + " dn_lookup_bind.password=" + servicePassword
	pattern := "user_dn_pattern=uid=${username}," + people
	otherCA := " ssl_options.cacertfile=" + certtest.NewAuthority(t, "other").File
	alice := password("alice")
	for _, c := range []struct{ settings, user, password, want string }{
		{lookup + "userPrincipalName", "asmith@corp.example", alice, "[developers]"},
		{lookup + "userPrincipalName user_dn_pattern=${username}@corp.example", "asmith", alice, "[developers]"},
		{lookup + "sAMAccountName user_bind_pattern=${username} user_dn_pattern=${ad_user}", `CORP\asmith`, alice, "[developers]"},
		{lookup + "sAMAccountName user_bind_pattern=${username} user_dn_pattern=${ad_user}", `TRUSTED\asmith`, password("bob"), "refused"},
		{lookup + "userPrincipalName user_dn_pattern=${ad_user}@${ad_domain}.example" + service, `CORP\asmith`, alice, "[developers]"},
		{lookup + "sAMAccountName user_dn_pattern=${ad_user}" + service, "asmith", alice, "refused"},
		{lookup + "sAMAccountName" + service, "asmith", alice, "[developers]"},
		{lookup + "uid" + service, "ali*", alice, "refused"},
		{lookup + "sAMAccountName" + service, "twin", password("dave"), "refused"},
		{lookup + "sAMAccountName" + service, "twin", password("carol"), "refused"},
		{lookup + "uid" + service + "x", "alice", alice, "unavailable"},
		{pattern, "alice", "", "refused"},
		{pattern, "ａlice", alice, "refused"},
		{pattern, "alice ", alice, "refused"},
		{"user_dn_pattern=uid=${username}," + base, "alice,ou=people", alice, "refused"},
		{pattern + " servers.1=" + newHost() + " servers.2=" + d.host, "alice", alice, "[developers]"},
		{pattern + " use_ssl=true port=" + tlsPort + otherCA, "alice", alice, "unavailable"},
		{pattern + " use_starttls=true port=" + plainPort + otherCA, "alice", alice, "unavailable"},
		{pattern + " use_starttls=true ssl_options.sni=other.example ssl_options.cacertfile=" + d.caFile + " port=" + plainPort, "alice", alice, "unavailable"},
	} {
		settings := maps.Clone(common)
		for setting := range strings.FieldsSeq(c.settings) {
			name, value, _ := strings.Cut(setting, "=")
			settings[name] = value
		}
		backend := nodes.Must(ldap.Open(nodes.Must(ldap.Parse(settings))(t)))(t)
		id, err := backend.Authenticate(t.Context(), auth.Credentials{User: c.user, Password: c.password})
		got := "unavailable"
		if err == nil {
			got = fmt.Sprint(id.Groups)
		} else if core.KindOf(err) == core.Denied {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%q with %s: %s (%v), want %s", c.user, c.settings, got, err, c.want)
		}
	}
}
