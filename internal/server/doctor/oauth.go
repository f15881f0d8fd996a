package doctor

import (
	"net/http"
	"time"

	"trine/internal/cli/term"
	"trine/internal/service/auth/oauth"
)

const ofOAuth = "oauth"

// oauthKeys reports the state of the running node's OAuth signing keys.
func (e *examination) oauthKeys() {
	if !e.OAuth || e.running == 0 || e.HTTP == nil {
		return
	}
	var s oauth.KeyStatus
	if err := e.HTTP.Call(http.MethodGet, "oauth/keys", nil, nil, &s); err != nil {
		e.warn(ofOAuth, "specify an administrator with --user, and restart the node if its OAuth settings have changed",
			"failed to get the state of the OAuth signing keys from the node: %v", err)
		return
	}
	e.judgeKeys(s)
}

func (e *examination) judgeKeys(s oauth.KeyStatus) {
	const advice = "make sure that the node can reach the provider, and check --oauth-issuer, --oauth-jwks-uri and --oauth-ca-file"
	keys := term.Count(s.Keys, "signing key")
	age := time.Duration(s.AgeSeconds) * time.Second
	switch {
	case !s.UsesKeySet:
		e.ok(ofOAuth, "tokens of %s are verified with %s", s.Issuer, term.Count(s.StaticKeys, "static key"))
	case s.Keys == 0 && s.Error == "":
		e.problem(ofOAuth, advice, "the node is still waiting for the key set of %s, and cannot verify its tokens", s.Issuer)
	case s.Keys == 0:
		e.problem(ofOAuth, advice, "the node has no key set of %s, and cannot verify its tokens: %s", s.Issuer, s.Error)
	case s.Error != "":
		e.warn(ofOAuth, advice, "the key set of %s (%s) is %v old and cannot be refreshed: %s", s.Issuer, keys, age, s.Error)
	default:
		e.ok(ofOAuth, "the key set of %s (%s) is %v old", s.Issuer, keys, age)
	}
}
