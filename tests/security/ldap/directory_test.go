//go:build full

package ldap

import (
	"crypto/x509/pkix"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}.Eventually
)

const (
	base            = "dc=example,dc=org"
	people          = "ou=people," + base
	groups          = "ou=groups," + base
	serviceDN       = "cn=service," + base
	servicePassword = "service-secret"
	plainPort       = "1389" // with StartTLS
	tlsPort         = "1636"

	commonName = "directory.example" // of the server's certificate

	punctuated = `o,k+(x)*\=` // a username that must be escaped in DNs and in filters
	fleetSize  = 50
)

// Like Active Directory, the server accepts a DN with an empty password as an anonymous bind.
const slapdConfig = `
include %[1]s/etc/ldap/schema/core.schema
include %[1]s/etc/ldap/schema/cosine.schema
include %[1]s/etc/ldap/schema/nis.schema
attributetype ( 1.2.840.113556.1.4.221 NAME 'sAMAccountName' EQUALITY caseIgnoreMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )
attributetype ( 1.2.840.113556.1.4.656 NAME 'userPrincipalName' EQUALITY caseIgnoreMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )
attributetype ( 1.2.840.113556.1.4.146 NAME 'objectSid' EQUALITY octetStringMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
attributetype ( 1.2.840.113556.1.4.98 NAME 'primaryGroupID' EQUALITY integerMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )
modulepath %[1]s/usr/lib/ldap
moduleload back_mdb.so
allow bind_anon_dn
TLSCertificateFile %[3]s
TLSCertificateKeyFile %[4]s
database mdb
dbnosync
directory %[2]s
suffix "` + base + `"
rootdn "` + serviceDN + `"
rootpw ` + servicePassword + `
access to attrs=userPassword by * auth
access to * by users read by * auth
`

var hosts atomic.Int32

// newHost returns a loopback address that no other test uses.
func newHost() string { return strings.TrimSuffix(nodes.Host(), "1") + fmt.Sprint(1+hosts.Add(1)) }

// directory is a running slapd.
type directory struct {
	*nodes.Process
	host, caFile string
}

func userDN(name string) string  { return "uid=" + goldap.EscapeDN(name) + "," + people }
func groupDN(name string) string { return "cn=" + name + "," + groups }
func password(name string) string {
	return "directory-secret-" + strings.ToLower(name[:1]) + fmt.Sprint(len(name))
}

func entries() string {
	var b strings.Builder
	fmt.Fprintf(&b, "dn: %s\nobjectClass: domain\n\n", base)
	for _, dn := range []string{people, groups} {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: organizationalUnit\n\n", dn)
	}
	user := func(name, more string) string {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: account\nobjectClass: extensibleObject\nuid: %s\nuserPassword: %s\n%s\n",
			userDN(name), name, password(name), more)
		return userDN(name)
	}
	group := func(name string, members ...string) {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: groupOfNames\nmember: %s\n\n", groupDN(name), strings.Join(members, "\nmember: "))
	}
	team := []string{user("alice", "sAMAccountName: asmith\nuserPrincipalName: asmith@corp.example\n"), user(punctuated, ""),
		groupDN("developers")} // a cycle
	for i := range fleetSize {
		team = append(team, user(fmt.Sprint("fleet", i), ""))
	}
	group("team", team...)
	group("backend", groupDN("team"))
	group("developers", groupDN("backend"))
	group("admins", user("bob", ""), user("leaver", ""))
	group("readers", user("dave", "sAMAccountName: twin\n"), user("ops", ""), groupDN("team"))
	user("carol", "sAMAccountName: twin\n")
	return b.String()
}

func startDirectory(t *testing.T) *directory { return startDirectoryWith(t, "", true) }

// startDirectoryWith starts a directory with the standard entries, and with more in LDIF. Unless certifyHost is set,
// its certificate has no host name except commonName.
func startDirectoryWith(t *testing.T, more string, certifyHost bool) *directory {
	root, data, authority := nodes.Installed("slapd"), t.TempDir(), certtest.NewAuthority(t, "directory")
	d := &directory{host: newHost(), caFile: authority.File}
	var hostNames []string
	if certifyHost {
		hostNames = []string{d.host}
	}
	cert, key := authority.Sign(2, pkix.Name{CommonName: commonName}, hostNames...)
	config := filepath.Join(data, "slapd.conf")
	check(t, os.WriteFile(config, fmt.Appendf(nil, slapdConfig, root, data, cert, key), 0o600))
	libraries := nodes.Must(filepath.Glob(root + "/usr/lib/*-linux-gnu*"))(t)
	libraries = append(libraries, nodes.Must(filepath.Glob(root+"/lib/*-linux-gnu*"))(t)...)
	command := []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":"), root + "/usr/sbin/slapd"}

	load := exec.Command("env", append(command, "-T", "add", "-q", "-f", config)...)
	load.Stdin = strings.NewReader(entries() + more)
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("failed to load the directory (run tests/install): %v: %s", err, out)
	}
	listeners := fmt.Sprintf("ldap://%[1]s:%s ldaps://%[1]s:%[3]s", d.host, plainPort, tlsPort)
	d.Process = nodes.Must(nodes.StartOther(filepath.Join(data, "log"), "env", append(command, "-d", "stats", "-f", config, "-h", listeners)...))(t)
	t.Cleanup(func() {
		d.Signal(syscall.SIGCONT)
		d.Stop()
	})
	check(t, d.Await("slapd starting"))
	eventually(t, func() error { return d.asService(func(*goldap.Conn) error { return nil }) })
	return d
}

func (d *directory) asService(do func(*goldap.Conn) error) error {
	c, err := goldap.DialURL("ldap://" + d.host + ":" + plainPort)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Bind(serviceDN, servicePassword); err != nil {
		return err
	}
	return do(c)
}

// binds returns the number of bind requests so far.
func (d *directory) binds() int { return strings.Count(d.Output(), " method=128") }

// searchSettings find users and groups with a service account, over StartTLS. They are also valid for RabbitMQ.
func (d *directory) searchSettings() map[string]string {
	return map[string]string{
		"auth_backends.1": "cache", "auth_backends.2": "internal",
		"auth_cache.cached_backend": "ldap", "auth_cache.cache_ttl": "600000",
		"auth_ldap.servers.1": d.host, "auth_ldap.port": plainPort, "auth_ldap.timeout": "60000",
		"auth_ldap.use_starttls": "true", "auth_ldap.ssl_options.cacertfile": d.caFile, "auth_ldap.ssl_options.verify": "verify_peer",
		"auth_ldap.dn_lookup_attribute": "uid", "auth_ldap.dn_lookup_base": people, "auth_ldap.group_lookup_base": groups,
		"auth_ldap.dn_lookup_bind.user_dn": serviceDN, "auth_ldap.dn_lookup_bind.password": servicePassword,
		"auth_ldap.other_bind.user_dn": serviceDN, "auth_ldap.other_bind.password": servicePassword,
	}
}

// withGroups adds Trine's table of groups. Only direct members count as readers.
func withGroups(settings map[string]string) map[string]string {
	for name, value := range map[string]string{
		"admins.dn": groupDN("admins"), "admins.tags": "administrator", "admins.vhosts": "*",
		"admins.configure": ".*", "admins.write": ".*", "admins.read": ".*",

		"developers.dn": "CN=Developers, " + groups, "developers.tags": "management", "developers.vhosts": "/",
		"developers.configure": "^(dev|mqtt-)", "developers.write": "^(dev|mqtt-|amq)", "developers.read": "^(dev|mqtt-|amq)",
		"developers.topic_write": `^{username}\.`,
		"developers.rules.1":     "allow all topic dev*", "developers.rules.2": "deny write topic dev-frozen",

		"readers.dn": groupDN("readers"), "readers.nested": "false", "readers.tags": "monitoring",
		"readers.vhosts": "/", "readers.read": "^shared$",
	} {
		settings["auth_ldap.groups."+name] = value
	}
	return settings
}
