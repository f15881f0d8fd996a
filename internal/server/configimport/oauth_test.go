package configimport

import "testing"

func TestOAuthSettingsAreImported(t *testing.T) {
	const backend = "auth_backends.1 = rabbit_auth_backend_oauth2\n"
	const rabbit = backend + "auth_oauth2.issuer = https://idp\nauth_oauth2.resource_server_id = mq\n"
	const mechanism = "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=OAUTHBEARER\n"
	const kafka = mechanism + "sasl.oauthbearer.expected.issuer=https://idp\nlistener.name.a.sasl.oauthbearer.expected.audience=a, b\n"
	const listener = "listener.name.a.oauthbearer.sasl."
	for _, c := range [][]string{ // file, text, unresolved settings, lines of the output
		{rabbitFile, rabbit, "", `oauth.issuer = "https://idp"`, `oauth.resource-server-id = "mq"`, `amqp.settings."default_user" = "admin"`},
		{rabbitFile, rabbit + "auth_oauth2.scope_prefix = ''\nauth_oauth2.verify_aud = true", "", `oauth.scope-prefix = ""`},
		{rabbitFile, rabbit + "auth_oauth2.preferred_username_claims.10 = b\nauth_oauth2.preferred_username_claims.2 = a", "",
			`oauth.username-claims = ["a", "b", "sub", "client_id"]`},
		{rabbitFile, rabbit + "auth_oauth2.signing_keys.k1 = /k.pem\nauth_oauth2.default_key = k1\nauth_oauth2.algorithms.1 = RS256", "",
			`oauth.signing-keys = ["k1=/k.pem"]`, `oauth.default-key = "k1"`, `oauth.algorithms = ["RS256"]`},
		{rabbitFile, rabbit + "auth_oauth2.scope_aliases.dev = mq.read:*/* mq.tag:management\nauth_oauth2.additional_scopes_key = a.b c\n" +
			"auth_oauth2.scope_aliases.1.scope = mq.tag:administrator\nauth_oauth2.scope_aliases.1.alias = api://admin", "",
			`oauth.scope-aliases = ["dev=mq.read:*/* mq.tag:management", "api://admin=mq.tag:administrator"]`,
			`oauth.additional-scopes-key = ["a.b", "c"]`},
		{rabbitFile, "auth_oauth2.issuer = https://idp", "", "!oauth."},
		{rabbitFile, backend + "auth_oauth2.resource_server_id = mq", "auth_backends.1"},
		{rabbitFile, backend + "auth_oauth2.issuer = https://idp", "auth_backends.1"},
		{rabbitFile, "auth_backends.1.authn = oauth2", "auth_backends.1.authn"},
		{rabbitFile, rabbit + "auth_oauth2.verify_aud = false", "auth_oauth2.verify_aud"},
		{rabbitFile, rabbit + "auth_oauth2.require_exp = false", "auth_oauth2.require_exp"},
		{rabbitFile, rabbit + "auth_oauth2.https.crl_check = true", "auth_oauth2.https.crl_check"},
		{rabbitFile, rabbit + "auth_oauth2.resource_servers.1.id = x", "auth_oauth2.resource_servers.1.id"},
		{rabbitFile, rabbit + "auth_oauth2.scope_pattern_syntax = regexpr", "auth_oauth2.scope_pattern_syntax"},
		{rabbitFile, rabbit + "auth_oauth2.scope_aliases.1.alias = x", "auth_oauth2.scope_aliases.1.alias"},

		{kafkaFile, kafka + "sasl.oauthbearer.jwks.endpoint.url=https://idp/keys\nsasl.oauthbearer.jwks.endpoint.refresh.ms=60000\n" +
			"sasl.oauthbearer.sub.claim.name=azp\nsasl.oauthbearer.scope.claim.name=scp\n" +
			listener + "jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n" +
			listener + "server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler", "",
			`oauth.issuer = "https://idp"`, `oauth.audiences = ["a", "b"]`, `oauth.jwks-uri = "https://idp/keys"`, "!oauth.allow-http",
			`oauth.jwks-refresh = "1m0s"`, `oauth.username-claims = ["azp"]`, `anonymous-from = ["none"]`},
		{kafkaFile, kafka + "sasl.oauthbearer.jwks.endpoint.url=http://idp/keys", "", "oauth.allow-http = true"},
		{kafkaFile, "sasl.enabled.mechanisms=PLAIN\nsasl.oauthbearer.expected.issuer=https://idp", "", "!oauth."},
		{kafkaFile, mechanism, "sasl.enabled.mechanisms"},
		{kafkaFile, mechanism + "sasl.oauthbearer.expected.issuer=https://idp", "sasl.enabled.mechanisms"},
		{kafkaFile, kafka + "listener.name.b.sasl.oauthbearer.expected.issuer=https://other", "listener.name.b.sasl.oauthbearer.expected.issuer"},
		{kafkaFile, kafka + listener + "server.callback.handler.class=com.example.Handler", listener + "server.callback.handler.class"},
		{kafkaFile, kafka + listener + `jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required a="b";`,
			listener + "jaas.config"},
	} {
		r, err := importFiles(t, Options{PasswordFile: "password"}, c[0], c[1])
		if err != nil {
			t.Fatalf("%s: %v", c[1], err)
		}
		expect(t, c[1], r, c[2], c[3:]...)
	}
}
