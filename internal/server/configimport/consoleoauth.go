package configimport

import (
	"slices"
	"strings"
)

const consoleOAuthKeys = `management\.(oauth_.*|disable_basic_auth)`

// consoleOAuthSettings converts the single sign-on settings of RabbitMQ's management plugin.
func (c *converter) consoleOAuthSettings() {
	const prefix = "management.oauth_"
	c.copyBool("management.disable_basic_auth", "oauth.disable-basic-auth")
	enabled := c.byKey[prefix+"enabled"]
	if c.choice(prefix+"enabled", "true", "false") != "true" {
		c.skipAll(consoleOAuthKeys, "management.oauth_enabled is not true")
		return
	}
	if c.choice(prefix+"disable_basic_auth", "true", "false") == "false" && c.assigned["oauth.disable-basic-auth"] != "true" {
		c.set(c.byKey[prefix+"disable_basic_auth"], "oauth.console-password-form", "true")
	}
	if c.choice(prefix+"initiated_logon_type", "sp_initiated", "idp_initiated") == "idp_initiated" {
		if c.copyString(prefix+"provider_url", "oauth.console-portal-url"); c.value(prefix+"provider_url") == "" {
			enabled.fail("IdP-initiated logon requires the portal's URL; set oauth.console-portal-url").Instead = "oauth.console-portal-url"
		}
		c.skipAll(`management\.oauth_(client_.*|scopes|.*_endpoint_params\..*)`, "not used by IdP-initiated logon")
	} else {
		c.consoleCodeFlow(enabled)
	}
	c.classifyOAuth(consoleOAuthKeys, consoleOAuthRules)
}

// consoleCodeFlow converts the settings of the authorization code flow.
func (c *converter) consoleCodeFlow(enabled *Line) {
	const prefix = "management.oauth_"
	if c.copyString(prefix+"client_id", "oauth.console-client-id"); c.value(prefix+"client_id") == "" {
		enabled.fail("single sign-on requires a client ID; set oauth.console-client-id").Instead = "oauth.console-client-id"
	}
	c.copyString(prefix+"scopes", "oauth.console-scopes")
	for _, endpoint := range []string{"authorization", "token"} {
		group := prefix + endpoint + "_endpoint_params."
		c.collect(strings.ReplaceAll(group, ".", `\.`)+".+", "oauth.console-"+endpoint+"-endpoint-params", func(l *Line) string {
			return strings.TrimPrefix(l.key, group) + "=" + l.value
		})
	}
	if l := c.take(prefix + "client_secret"); l != nil {
		const key = "oauth.console-client-secret-file"
		l.fail("secrets are not imported; write it to a file, and set " + key + " to its name").Instead = key
	}
	if l := c.take(prefix + "provider_url"); l != nil {
		provider := strings.TrimSuffix(l.value, "/")
		if slices.Contains([]string{"", quote(provider), quote(provider + "/")}, c.assigned["oauth.issuer"]) {
			l.note(Skipped, "the console discovers the provider from oauth.issuer")
		} else {
			l.warn("ignored: the console discovers the provider from oauth.issuer, which is a different URL")
		}
	}
}

var consoleOAuthRules = []rule{
	{`management\.oauth_response_type`, "code", Skipped, sameBehavior},
	{`management\.oauth_response_type`, "", Unresolved, "the console supports only the authorization code flow"},
	{`management\.oauth_metadata_url`, "", Warning, "ignored: the console discovers the provider from oauth.issuer"},
	{`management\.oauth_resource_servers\..*`, "", Unresolved,
		"Trine supports one resource server; use oauth.console-client-id and oauth.console-scopes"},
}
