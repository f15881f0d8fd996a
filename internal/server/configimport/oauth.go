package configimport

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/service/auth/oauth"
)

const (
	rabbitOAuthKeys = `auth_oauth2\..*`
	kafkaOAuthKeys  = anyListener + `(oauthbearer\.)?sasl\.oauthbearer\..*`
)

// IsOAuthSetting reports whether a name is that of one of RabbitMQ's or Kafka's OAuth settings.
func IsOAuthSetting(name string) bool {
	return whole(rabbitOAuthKeys + "|" + consoleOAuthKeys + "|" + kafkaOAuthKeys).MatchString(name)
}

// OAuthSettings converts OAuth settings that have RabbitMQ's or Kafka's names. Unlike the import of a file, it does
// not require a complete configuration, because the table [oauth] may have the rest.
func OAuthSettings(settings map[string]string) *Result {
	c := newConverter(Options{})
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		c.add(&Line{Name: name, key: name, value: settings[name]})
	}
	c.rabbitOAuthSettings()
	c.kafkaOAuthSettings()
	return &c.result
}

// rabbitOAuth converts the OAuth 2 backend.
func (c *converter) rabbitOAuth() {
	backends := slices.DeleteFunc(c.pending(), func(l *Line) bool { return !whole(`auth_backends\.\d+`).MatchString(l.key) })
	i := slices.IndexFunc(backends, func(l *Line) bool { return whole(`oauth2?|rabbit_auth_backend_oauth2`).MatchString(l.value) })
	if i < 0 {
		for _, l := range c.takeAll(rabbitOAuthKeys) {
			l.warn("ignored, because auth_backends does not include oauth2")
		}
		return
	}
	backend := c.take(backends[i].key).note(Imported, "Trine accepts both tokens and the passwords of local users")
	c.rabbitOAuthSettings()
	if c.assigned["oauth.issuer"] == "" {
		backend.fail("Trine requires the issuer of the tokens; set oauth.issuer to their iss claim").Instead = "oauth.issuer"
	} else if c.assigned["oauth.resource-server-id"] == "" {
		backend.fail("Trine requires the audience of the tokens; set oauth.resource-server-id").Instead = "oauth.resource-server-id"
	} else if c.assigned["oauth.signing-keys"] != "" && c.assigned["oauth.jwks-uri"] == "" {
		backend.warn("Trine uses only the static signing keys; to also fetch the provider's keys, set oauth.jwks-uri")
	}
}

func (c *converter) rabbitOAuthSettings() {
	const prefix = "auth_oauth2."
	c.copyString(prefix+"issuer", "oauth.issuer")
	c.copyString(prefix+"resource_server_id", "oauth.resource-server-id")
	c.copyString(prefix+"jwks_uri", "oauth.jwks-uri")
	c.copyString(prefix+"jwks_url", "oauth.jwks-uri")
	c.copyString(prefix+"default_key", "oauth.default-key")
	c.copyString(prefix+"https.cacertfile", "oauth.ca-file")
	if l := c.take(prefix + "scope_prefix"); l != nil {
		c.setString(l, "oauth.scope-prefix", strings.Trim(l.value, `'"`))
	}
	if l := c.take(prefix + "additional_scopes_key"); l != nil {
		c.setList(l, "oauth.additional-scopes-key", strings.Fields(l.value)...)
	}
	value := func(l *Line) string { return l.value }
	c.collect(`auth_oauth2\.algorithms\.\d+`, "oauth.algorithms", value)
	c.collect(`auth_oauth2\.preferred_username_claims\.\d+`, "oauth.username-claims", value, oauth.DefaultSettings().UsernameClaims...)
	c.collect(`auth_oauth2\.signing_keys\..+`, "oauth.signing-keys", func(l *Line) string {
		return strings.TrimPrefix(l.key, prefix+"signing_keys.") + "=" + l.value
	})
	c.collect(`auth_oauth2\.scope_aliases\.([^.]+|\d+\.alias)`, "oauth.scope-aliases", c.rabbitScopeAlias)
	c.classifyOAuth(rabbitOAuthKeys, rabbitOAuthRules)
	c.consoleOAuthSettings()
}

// rabbitScopeAlias converts scope_aliases.NAME, or scope_aliases.N.alias together with scope_aliases.N.scope.
func (c *converter) rabbitScopeAlias(l *Line) string {
	group, numbered := strings.CutSuffix(strings.TrimPrefix(l.key, "auth_oauth2.scope_aliases."), ".alias")
	alias, scopes := group, l.value
	if numbered {
		alias, scopes = l.value, c.use("auth_oauth2.scope_aliases."+group+".scope")
	}
	if scopes == "" {
		l.fail("the alias has no scopes")
	}
	return alias + "=" + strings.ReplaceAll(scopes, "=", "%3D")
}

// collect converts a group of numbered or named settings to one list, and appends the last items to it.
func (c *converter) collect(pattern, key string, item func(*Line) string, last ...string) {
	lines := c.takeAll(pattern)
	if len(lines) == 0 {
		return
	}
	slices.SortStableFunc(lines, func(a, b *Line) int { // 2 before 10
		return cmp.Or(cmp.Compare(len(a.key), len(b.key)), cmp.Compare(a.key, b.key))
	})
	var items []string
	for _, l := range lines {
		items = append(items, item(l))
		l.Status = max(l.Status, Imported)
	}
	c.setList(lines[0], key, append(items, last...)...)
}

// classifyOAuth applies rules to the remaining OAuth settings. Those that no rule matches are unresolved.
func (c *converter) classifyOAuth(pattern string, rules []rule) {
	for _, l := range c.takeAll(pattern) {
		if i := slices.IndexFunc(rules, func(r rule) bool { return r.matches(withoutListener(l.key), l.value) }); i >= 0 {
			l.note(rules[i].status, rules[i].why)
		} else {
			l.fail("Trine does not support this OAuth setting; see docs/security/OAUTH.md for the supported ones")
		}
	}
}

var rabbitOAuthRules = []rule{
	{`auth_oauth2\.(verify_aud|require_exp)`, "true", Skipped, sameBehavior},
	{`auth_oauth2\.verify_aud`, "", Unresolved, "Trine always verifies the audience; list the aud claim of your tokens in oauth.audiences, " +
		"or set oauth.audience-claim if they have none"},
	{`auth_oauth2\.require_exp`, "", Unresolved, "Trine does not accept tokens without an expiry"},
	{`auth_oauth2\.https\.(peer_verification|verify)`, "verify_peer", Skipped, sameBehavior},
	{`auth_oauth2\.https\.hostname_verification`, "wildcard", Skipped, sameBehavior},
	{`auth_oauth2\.https\.crl_check`, "false", Skipped, sameBehavior},
	{`auth_oauth2\.https\.(peer_verification|verify|hostname_verification|depth|fail_if_no_peer_cert)`, "", Warning,
		"Trine always verifies the provider's certificate and host name; for a private CA, set oauth.ca-file"},
	{`auth_oauth2\.(resource_servers|oauth_providers)\..*|auth_oauth2\.default_oauth_provider`, "", Unresolved,
		"Trine supports one provider and one resource server; use oauth.issuer and oauth.resource-server-id"},
	{`auth_oauth2\.discovery_endpoint_.*`, "", Unresolved, "Trine uses only the standard discovery address; set oauth.jwks-uri instead"},
}

// kafkaOAuth converts the settings of the mechanism OAUTHBEARER. Call it before kafkaMechanisms.
func (c *converter) kafkaOAuth() {
	i := slices.IndexFunc(c.pending(), func(l *Line) bool {
		return withoutListener(l.key) == "sasl.enabled.mechanisms" && strings.Contains(strings.ToUpper(l.value), "OAUTHBEARER")
	})
	if i < 0 {
		for _, l := range c.takeAll(kafkaOAuthKeys) {
			l.warn("ignored, because sasl.enabled.mechanisms does not include OAUTHBEARER")
		}
		return
	}
	mechanisms := c.pending()[i]
	c.kafkaOAuthSettings()
	for _, l := range c.pending() {
		if j := slices.IndexFunc(kafkaHandlerRules, func(r rule) bool { return r.matches(l.key, l.value) }); j >= 0 {
			l.note(kafkaHandlerRules[j].status, kafkaHandlerRules[j].why).handled = true
		}
	}
	switch {
	case c.assigned["oauth.issuer"] == "":
		mechanisms.fail("Trine requires the issuer of the tokens; set oauth.issuer to their iss claim").Instead = "oauth.issuer"
	case c.assigned["oauth.audiences"] == "":
		mechanisms.fail("Trine requires the audience of the tokens; set oauth.audiences").Instead = "oauth.audiences"
	}
}

func (c *converter) kafkaOAuthSettings() {
	each := func(name string, convert func(*Line)) {
		for _, l := range c.takeAll(anyListener + `(oauthbearer\.)?sasl\.oauthbearer\.` + name) {
			convert(l)
		}
	}
	each(`expected\.issuer`, func(l *Line) { c.setString(l, "oauth.issuer", l.value) })
	each(`expected\.audience`, func(l *Line) { c.setList(l, "oauth.audiences", split(l.value, ",")...) })
	each(`sub\.claim\.name`, func(l *Line) { c.setList(l, "oauth.username-claims", l.value) })
	each(`clock\.skew\.seconds`, func(l *Line) { c.setDuration(l, "oauth.clock-skew", time.Second) })
	each(`jwks\.endpoint\.refresh\.ms`, func(l *Line) { c.setDuration(l, "oauth.jwks-refresh", time.Millisecond) })
	each(`jwks\.endpoint\.url`, func(l *Line) {
		c.setString(l, "oauth.jwks-uri", l.value)
		if strings.HasPrefix(l.value, "http:") && (&oauth.Settings{}).CheckURL(l.value) != nil {
			c.set(l, "oauth.allow-http", "true")
			l.warn("the keys are fetched without encryption, so anyone who can alter that traffic can forge tokens; use https")
		}
	})
	c.classifyOAuth(kafkaOAuthKeys, kafkaOAuthRules)
}

func (c *converter) setDuration(l *Line, key string, unit time.Duration) {
	n, err := strconv.ParseUint(l.value, 10, 32)
	if err != nil {
		l.fail("invalid value: expected an integer from 0 to 4294967295")
		return
	}
	c.setString(l, key, (time.Duration(n) * unit).String())
}

var kafkaOAuthRules = []rule{
	{`sasl\.oauthbearer\.jwks\.endpoint\.retry\..*`, "", Skipped, "Trine retries automatically, and keeps the previous keys meanwhile"},
	{`sasl\.oauthbearer\.scope\.claim\.name`, "", Skipped, "scopes grant nothing to Kafka clients; ACLs decide"},
	{`sasl\.oauthbearer\.(token\.endpoint\.url|header\.urlencode|client\.credentials\..*)`, "", Skipped, nodeLinks},
}

const kafkaOAuthPackage = `org\.apache\.kafka\.common\.security\.oauthbearer\.`

// kafkaHandlerRules match the settings that select Kafka's own token validator.
var kafkaHandlerRules = []rule{
	{`listener\.name\.[^.]+\.oauthbearer\.sasl\.server\.callback\.handler\.class`,
		kafkaOAuthPackage + `(secured\.)?OAuthBearerValidatorCallbackHandler`, Skipped, sameBehavior},
	{`listener\.name\.[^.]+\.oauthbearer\.sasl\.login\.callback\.handler\.class`, "", Skipped, nodeLinks},
	{`listener\.name\.[^.]+\.oauthbearer\.sasl\.jaas\.config`,
		kafkaOAuthPackage + `OAuthBearerLoginModule\s+required(\s+(clientId|clientSecret|scope)="[^"]*")*\s*;\s*`, Skipped,
		"Trine needs no JAAS configuration for OAUTHBEARER"},
}
