package oauth

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"trine/internal/util/textfile"
)

func (s *Settings) consoleFlags(f *pflag.FlagSet) {
	f.BoolVar(&s.DisableBasicAuth, "oauth-disable-basic-auth", s.DisableBasicAuth,
		"refuse passwords in the HTTP API and the console, so that only tokens are accepted")
	f.StringVar(&s.ConsoleClientID, "oauth-console-client-id", s.ConsoleClientID,
		"client ID of the console at the provider; enables single sign-on")
	f.StringVar(&s.ConsoleSecretFile, "oauth-console-client-secret-file", s.ConsoleSecretFile,
		"file with the console's client secret (default: the console is a public client)")
	f.StringVar(&s.ConsoleScopes, "oauth-console-scopes", s.ConsoleScopes, "scopes that the console requests, separated by spaces")
	f.StringSliceVar(&s.ConsoleAuthorizationParams, "oauth-console-authorization-endpoint-params", s.ConsoleAuthorizationParams,
		"additional parameters of the console's authorization request, each as NAME=VALUE")
	f.StringSliceVar(&s.ConsoleTokenParams, "oauth-console-token-endpoint-params", s.ConsoleTokenParams,
		"additional parameters of the console's token requests, each as NAME=VALUE")
	f.StringVar(&s.ConsolePortalURL, "oauth-console-portal-url", s.ConsolePortalURL,
		"URL of a portal that logs users in by posting a token to /login (IdP-initiated logon); enables single sign-on")
	f.BoolVar(&s.ConsolePasswordForm, "oauth-console-password-form", s.ConsolePasswordForm,
		"show the password form in addition to single sign-on")
}

// SingleSignOn reports whether users can log in to the console through the provider.
func (s *Settings) SingleSignOn() bool { return s.ConsoleClientID != "" || s.ConsolePortalURL != "" }

// DescribeLogins returns the public settings of the console's login, in the fields of RabbitMQ's GET /api/auth.
func (s *Settings) DescribeLogins() map[string]any {
	fields := map[string]any{"oauth_enabled": s.SingleSignOn()}
	if s.DisableBasicAuth {
		fields["disable_basic_auth"] = true
	}
	if !s.SingleSignOn() {
		return fields
	}
	server := map[string]any{"oauth_initiated_logon_type": "idp_initiated", "oauth_provider_url": s.ConsolePortalURL}
	if s.ConsoleClientID != "" {
		server = map[string]any{"oauth_initiated_logon_type": "sp_initiated", "oauth_provider_url": s.Issuer,
			"oauth_client_id": s.ConsoleClientID, "oauth_scopes": s.ConsoleScopes}
	}
	maps.Copy(fields, server)
	server["id"] = s.ResourceServerID
	fields["oauth_resource_servers"] = map[string]any{s.ResourceServerID: server}
	fields["oauth_disable_basic_auth"] = !s.ConsolePasswordForm
	return fields
}

// reservedParams are the parameters that the code flow sets itself.
var reservedParams = []string{"client_id", "client_secret", "code", "code_challenge", "code_challenge_method", "code_verifier",
	"grant_type", "redirect_uri", "refresh_token", "response_mode", "response_type", "state"}

func (s *Settings) checkConsole() error {
	params := slices.Concat(s.ConsoleAuthorizationParams, s.ConsoleTokenParams)
	for _, param := range params {
		if name, _, ok := strings.Cut(param, "="); !ok || name == "" {
			return fmt.Errorf("invalid OAuth endpoint parameter %q: expected NAME=VALUE", param)
		} else if slices.Contains(reservedParams, name) {
			return fmt.Errorf("invalid OAuth endpoint parameter %q: the console sets it itself", name)
		}
	}
	switch {
	case s.ConsolePasswordForm && s.DisableBasicAuth:
		return errors.New("--oauth-console-password-form cannot be used with --oauth-disable-basic-auth")
	case s.ConsoleClientID != "" && s.ConsolePortalURL != "":
		return errors.New("--oauth-console-client-id cannot be used with --oauth-console-portal-url")
	case s.ConsoleClientID != "":
		if err := s.CheckURL(s.Issuer); err != nil {
			return fmt.Errorf("--oauth-console-client-id requires discovery from --oauth-issuer: %w", err)
		}
	case s.ConsoleSecretFile != "" || len(params) > 0 || s.ConsoleScopes != DefaultSettings().ConsoleScopes:
		return errors.New("the console's client secret, scopes and endpoint parameters require --oauth-console-client-id")
	case s.ConsolePortalURL != "":
		if err := s.CheckURL(s.ConsolePortalURL); err != nil {
			return fmt.Errorf("invalid --oauth-console-portal-url: %w", err)
		}
	}
	return nil
}

// ConsoleSecret returns the console's client secret, or "" for a public client. It reads the file on every call, so
// that the secret can be replaced without a restart.
func (s *Settings) ConsoleSecret() (string, error) {
	if s.ConsoleSecretFile == "" {
		return "", nil
	}
	text, err := textfile.Read(s.ConsoleSecretFile, textfile.SmallMax)
	if err != nil {
		return "", fmt.Errorf("read --oauth-console-client-secret-file: %w", err)
	}
	secret := strings.TrimSpace(string(text))
	if secret == "" || strings.ContainsFunc(secret, unicode.IsControl) {
		return "", fmt.Errorf("invalid --oauth-console-client-secret-file %q: expected one line of text", s.ConsoleSecretFile)
	}
	return secret, nil
}

// WithParams adds configured parameters of the form NAME=VALUE to values, and returns values.
func WithParams(values url.Values, params []string) url.Values {
	for _, param := range params {
		name, value, _ := strings.Cut(param, "=")
		values.Add(name, value)
	}
	return values
}
