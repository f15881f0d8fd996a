package configimport

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"trine/internal/service/auth"
	"trine/internal/service/auth/httpauth"
	"trine/internal/service/auth/ldap"
)

// authBackend is an external authentication backend. Its settings keep RabbitMQ's names.
type authBackend struct {
	name  string // in auth_backends; its settings begin with auth_NAME.
	rules []rule // for the settings that are not copied

	defaults [][2]string // the names and values of RabbitMQ's defaults that Trine lacks

	// check validates settings, whose names lack the prefix. It reads no files, because they may be on another machine.
	check func(settings map[string]string, chain *auth.Chain) error
}

var authBackends = []authBackend{
	{name: "ldap", rules: ldapRules, check: checkLDAP},
	{name: "http", rules: httpRules, check: checkHTTP, defaults: httpDefaults},
}

const (
	ldapQueries = "Trine cannot evaluate LDAP queries; map groups to tags and permissions with auth_ldap.groups, " +
		"as docs/security/LDAP.md describes"
	ldapPasswords = `auth_ldap\.(dn_lookup|other)_bind\.password`
	ldapPatterns  = `auth_ldap\.user_(dn|bind)_pattern`
)

var ldapRules = []rule{
	{`auth_ldap\.(log|idle_timeout|connection_pool_size)`, "", Skipped, "applies only to RabbitMQ's internals"},
	{`auth_ldap\.(dn_lookup_(attribute|base)|group_lookup_base|user_bind_pattern)`, "none", Skipped, sameBehavior},
	{`auth_ldap\.ssl_options\.hostname_verification`, "wildcard", Skipped, sameBehavior},
	{`auth_ldap\.timeout`, "infinity", Warning, "Trine always limits the time of a login, and uses its default timeout"},
	{`auth_ldap\.(queries\..*|.*_quer(y|ies))`, "", Unresolved, ldapQueries},
	{ldapPasswords, "", Unresolved, "the import does not copy passwords; store this one in a private file, and name that file " +
		"in [amqp.settings] with the same key and the suffix _file"},
}

// ldapVariables removes the variables that the LDAP backend expands itself.
var ldapVariables = strings.NewReplacer("${username}", "", "${ad_user}", "", "${ad_domain}", "")

func checkLDAP(settings map[string]string, chain *auth.Chain) error {
	s, err := ldap.Parse(settings)
	if err != nil {
		return err
	}
	return s.CheckRole(chain.Authorizes("ldap"), chain.AuthorizesOnly("ldap"))
}

var httpRules = []rule{
	{`auth_http\.(request|connection)_timeout`, "infinity", Warning, "Trine always limits the time of a request, and uses its default timeout"},
	{`auth_http\.\w+_path`, `[^/]*//[^/]*@.*|.*\?.*`, Unresolved,
		"the import does not copy a URL with credentials or a query; add it to [amqp.settings], and make the file private"},
}

var httpDefaults = [][2]string{
	{"user_path", "http://localhost:8000/auth/user"}, {"vhost_path", "http://localhost:8000/auth/vhost"},
	{"resource_path", "http://localhost:8000/auth/resource"}, {"topic_path", "http://localhost:8000/auth/topic"},
	{"http_method", "get"}, // a service that was written for RabbitMQ may accept nothing else
}

func checkHTTP(settings map[string]string, _ *auth.Chain) error {
	for _, file := range []string{"cacertfile", "certfile", "keyfile"} {
		delete(settings, "ssl_options."+file)
	}
	settings["user_path"] = cmp.Or(settings["user_path"], httpDefaults[0][1]) // if it is missing, it is unresolved already
	_, err := httpauth.New(settings, httpauth.Options{})
	return err
}

// rabbitAuthBackends converts auth_backends, the cache and the backends' settings. Call it after rabbitOAuth.
func (c *converter) rabbitAuthBackends() {
	c.skipAll(`auth_cache\.cache_module(_args)?`, "applies only to RabbitMQ's internals")
	if l := c.byKey["auth_cache.cache_refusals"]; l != nil && l.value != "false" {
		c.take(l.key).warn("Trine does not cache refusals")
	}
	lines := c.takeAll(`auth_backends\..*`)
	if slices.ContainsFunc(lines, func(l *Line) bool { return strings.HasSuffix(l.value, "cache") }) {
		lines = append(lines, c.takeAll(`auth_cache\..*`)...)
	}
	c.skipAll(`auth_cache\..*`, "auth_backends does not include cache")
	chain, err := auth.ParseChain(valuesOf(lines, ""))
	for _, l := range lines {
		switch {
		case err != nil:
			l.fail(err.Error())
		case chain.ListsOAuth:
			l.fail("list oauth2 directly in auth_backends, without the cache")
		case len(chain.Names()) == 0:
			l.note(Skipped, sameBehavior)
		default:
			c.keepName(l)
		}
	}
	if err == nil && !chain.AcceptsLocalUsers() {
		c.implied("auth_backends").warn("the list does not include the internal backend, so local users such as the first " +
			"administrator cannot log in; add that backend, or log in as an administrator from another one")
	}
	for _, name := range chain.Names() {
		listed := lines[slices.IndexFunc(lines, func(l *Line) bool { return strings.HasSuffix(l.value, name) })]
		if i := slices.IndexFunc(authBackends, func(b authBackend) bool { return b.name == name }); i >= 0 {
			c.authBackendSettings(authBackends[i], listed, &chain)
			c.warnOfDifferences(name, &chain)
		} else {
			listed.fail("Trine does not have this authentication backend; create users with trine user create, or load them with --definitions")
		}
	}
	for _, b := range authBackends {
		for _, l := range c.takeAll(`auth_` + b.name + `\..*`) {
			l.warn("ignored, because no usable entry of auth_backends includes " + b.name)
		}
	}
}

// warnOfDifferences warns about the ways in which a backend of the chain decides differently than RabbitMQ's.
func (c *converter) warnOfDifferences(backend string, chain *auth.Chain) {
	warn := func(why, page string) {
		c.implied("auth_" + backend).warn(why + "; see docs/security/" + page + "#differences-from-rabbitmq")
	}
	if backend == auth.HTTPBackend {
		warn("Trine follows no redirects, and requires the word allow in a response, but ignores a line break after it", "HTTP-AUTH.md")
		return
	}
	warn("Trine escapes usernames in DNs, and refuses names with extra spaces or more than 256 bytes", "LDAP.md")
	if chain.AuthorizesOnly(backend) {
		warn("where the directory only provides permissions, Trine does not check the user's password in it", "LDAP.md")
	}
	if c.assigned["tls.clients-ca"] != "" && c.assigned["amqp.login-from"] != quote("none") {
		warn("Trine searches for the entry of a certificate's name, and refuses the login if there is none", "LDAP.md")
	}
}

// authBackendSettings copies the settings of one backend, and validates them as a node does. A problem that concerns
// no single setting is reported at the line that lists the backend.
func (c *converter) authBackendSettings(b authBackend, listed *Line, chain *auth.Chain) {
	prefix := "auth_" + b.name + "."
	for _, d := range b.defaults {
		if key := prefix + d[0]; c.byKey[key] == nil && (chain.Authorizes(b.name) || d[0] == "user_path" || d[0] == "http_method") {
			l := c.implied(key).warn("the source does not set it, so it has RabbitMQ's default")
			if d[0] == "http_method" {
				l.warn("RabbitMQ's default puts passwords into URLs, and so into access logs; use post if the service accepts it")
			}
			c.setString(l, "amqp.settings."+quote(key), d[1])
		}
	}
	lines, omitted := c.takeAll(`auth_`+b.name+`\..*`), map[string]string{}
	lines = slices.DeleteFunc(lines, func(l *Line) bool {
		i := slices.IndexFunc(b.rules, func(r rule) bool { return r.matches(l.key, l.value) })
		if i >= 0 {
			l.note(b.rules[i].status, b.rules[i].why)
		}
		if whole(ldapPasswords).MatchString(l.key) { // the other settings are validated as if it were there
			omitted[strings.TrimPrefix(l.key, prefix)] = "omitted"
		}
		return i >= 0
	})
	for {
		settings := valuesOf(lines, prefix)
		maps.Copy(settings, omitted)
		err := b.check(settings, chain)
		if err == nil {
			break
		}
		before := len(lines)
		if lines = slices.DeleteFunc(lines, func(l *Line) bool { return failIfNamed(l, err) }); len(lines) == before {
			listed.fail(strings.ReplaceAll(err.Error(), "\n", "; "))
			break
		}
	}
	for _, l := range lines {
		c.keepName(l)
	}
}

// failIfNamed marks a line as unresolved if one of the joined errors is about its setting, and reports whether it did.
func failIfNamed(l *Line, err error) bool {
	for message := range strings.SplitSeq(err.Error(), "\n") {
		subject := strings.TrimPrefix(strings.TrimPrefix(message, "invalid "), "unsupported setting ")
		if rest, ok := strings.CutPrefix(subject, l.key); ok && strings.ContainsAny(cmp.Or(rest, " ")[:1], " :;") {
			l.fail(message)
			return true
		}
	}
	return false
}

// keepName imports a setting that Trine accepts under RabbitMQ's name.
func (c *converter) keepName(l *Line) { c.setString(l, "amqp.settings."+quote(l.key), l.value) }

// valuesOf returns the values of lines by their keys without a prefix.
func valuesOf(lines []*Line, prefix string) map[string]string {
	values := map[string]string{}
	for _, l := range lines {
		values[strings.TrimPrefix(l.key, prefix)] = l.value
	}
	return values
}
