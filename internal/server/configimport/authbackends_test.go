package configimport

import (
	"strings"
	"testing"
)

func TestAuthBackendsAreConvertedOrUnresolved(t *testing.T) {
	const unencrypted = "auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\nauth_ldap.servers.1 = dc.example\n"
	const ldap = unencrypted + "auth_ldap.use_ssl = false\n"
	for _, c := range [][]string{ // rabbitmq.conf, unresolved settings, lines of the output
		{ldap + "auth_ldap.user_dn_pattern = cn=${username},dc=a\nauth_ldap.log = true\nauth_ldap.timeout = infinity", "",
			`amqp.settings."auth_backends.1.authn" = "ldap"`, `amqp.settings."auth_ldap.user_dn_pattern" = "cn=${username},dc=a"`,
			`!amqp.settings."auth_ldap.log"`, `!amqp.settings."auth_ldap.timeout"`},
		{ldap + "auth_ldap.user_dn_pattern = cn=${username},$(BASE)", "auth_ldap.user_dn_pattern"},
		{ldap + "auth_ldap.dn_lookup_attribute = uid\nauth_ldap.dn_lookup_base = dc=a\nauth_ldap.dn_lookup_bind.user_dn = cn=a\n" +
			"auth_ldap.dn_lookup_bind.password = s3cret", "auth_ldap.dn_lookup_bind.password", `amqp.settings."auth_ldap.dn_lookup_bind.user_dn"`},
		{unencrypted, "auth_backends.1.authn"},
		{unencrypted + "auth_ldap.anon_auth = true\nauth_ldap.use_ssl = true\nauth_ldap.ssl_options.password = s3cret\nauth_ldap.queries.tags = x",
			"auth_ldap.anon_auth auth_ldap.ssl_options.password auth_ldap.queries.tags", `amqp.settings."auth_ldap.use_ssl" = "true"`},
		{"auth_backends.1 = ldap\nauth_ldap.servers.1 = dc.example", "auth_backends.1"}, // it needs groups
		{"auth_backends.1 = cache\nauth_cache.cached_backend.authn = ldap\nauth_cache.cached_backend.authz = internal\n" +
			"auth_cache.cache_ttl = 5000\nauth_cache.cache_module = x\nauth_ldap.servers.1 = localhost", "",
			`amqp.settings."auth_cache.cache_ttl" = "5000"`, `!amqp.settings."auth_cache.cache_module"`},
		{"auth_backends.1 = internal\nauth_cache.cache_ttl = 1\nauth_ldap.servers.1 = dc.example", "", `!amqp.settings."auth_`},
		{"auth_backends.1 = internal\nauth_backends.2 = rabbit_auth_backend_amqp", "auth_backends.2"},
		{"auth_backends.1 = http\nauth_http.user_path = https://a.example/u\nauth_http.ssl_options.cacertfile = missing.pem", "",
			`amqp.settings."auth_http.user_path" = "https://a.example/u"`, `amqp.settings."auth_http.ssl_options.cacertfile"`,
			`amqp.settings."auth_http.topic_path" = "http://localhost:8000/auth/topic"`, `amqp.settings."auth_http.http_method" = "get"`},
		{"auth_backends.1 = http\nauth_http.user_path = https://a:s3cret@a.example/u\nauth_http.http_method = put\n" +
			"auth_http.authorization_failure_disclosure = true",
			"auth_http.user_path auth_http.http_method auth_http.authorization_failure_disclosure"},
		{"auth_backends.1 = cache", "auth_backends.1"},
	} {
		r, err := importFiles(t, Options{PasswordFile: "password"}, rabbitFile, c[0])
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c[0], r, c[1], c[2:]...)
		if out := string(r.TOML("source")); strings.Contains(out, "s3cret") {
			t.Errorf("the output contains a password:\n%s", out)
		}
	}
}

func TestLDAPQueriesInAdvancedConfigAreNamed(t *testing.T) {
	r, err := importFiles(t, Options{}, rabbitFile, "heartbeat = 1",
		"advanced.config", "[{rabbitmq_auth_backend_ldap, [\n% {tag_queries, []},\n{vhost_access_query, {constant, true}}]}].")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "queries", r, "advanced.config vhost_access_query")
}

func TestChainWithoutInternalBackendCausesWarning(t *testing.T) {
	for source, want := range map[string]bool{"auth_backends.1 = http": true, "auth_backends.1 = http\nauth_backends.2 = internal": false} {
		r, err := importFiles(t, Options{PasswordFile: "password"}, rabbitFile, source)
		if err != nil {
			t.Fatal(err)
		}
		if out := string(r.TOML("source")); strings.Contains(out, "does not include the internal backend") != want {
			t.Errorf("%q: want a warning: %t, got:\n%s", source, want, out)
		}
	}
}
