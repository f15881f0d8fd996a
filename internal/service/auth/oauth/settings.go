package oauth

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/spf13/pflag"
)

// Settings are the table [oauth] of the configuration file. Start with [DefaultSettings].
type Settings struct {
	Issuer           string   `toml:"issuer"`
	ResourceServerID string   `toml:"resource-server-id"`
	Audiences        []string `toml:"audiences"`
	AudienceClaim    string   `toml:"audience-claim"`
	ClockSkew        string   `toml:"clock-skew"`

	JWKSURI     string   `toml:"jwks-uri"`
	JWKSRefresh string   `toml:"jwks-refresh"`
	CAFile      string   `toml:"ca-file"`
	AllowHTTP   bool     `toml:"allow-http"`
	SigningKeys []string `toml:"signing-keys"` // KID=FILE
	DefaultKey  string   `toml:"default-key"`
	Algorithms  []string `toml:"algorithms"`

	UsernameClaims      []string `toml:"username-claims"`
	ScopePrefix         string   `toml:"scope-prefix"`
	AdditionalScopesKey []string `toml:"additional-scopes-key"`
	ScopeAliases        []string `toml:"scope-aliases"` // ALIAS=SCOPE SCOPE

	DisableBasicAuth           bool     `toml:"disable-basic-auth"`
	ConsoleClientID            string   `toml:"console-client-id"`
	ConsoleSecretFile          string   `toml:"console-client-secret-file"`
	ConsoleScopes              string   `toml:"console-scopes"`
	ConsoleAuthorizationParams []string `toml:"console-authorization-endpoint-params"` // NAME=VALUE
	ConsoleTokenParams         []string `toml:"console-token-endpoint-params"`
	ConsolePortalURL           string   `toml:"console-portal-url"`
	ConsolePasswordForm        bool     `toml:"console-password-form"`
}

// idPlaceholder stands for the resource server ID in the scope prefix.
const idPlaceholder = "{resource-server-id}"

const clockSkewMax = 10 * time.Minute

// DefaultSettings returns the defaults, with which token logins are disabled.
func DefaultSettings() Settings {
	return Settings{AudienceClaim: "aud", ClockSkew: "30s", JWKSRefresh: "1h", UsernameClaims: []string{"sub", "client_id"},
		ScopePrefix: idPlaceholder + ".", ConsoleScopes: "openid profile"}
}

// Flags registers a flag for each setting.
func (s *Settings) Flags(f *pflag.FlagSet) {
	f.StringVar(&s.Issuer, "oauth-issuer", s.Issuer,
		"URL of the OAuth 2 or OpenID Connect provider, exactly as in its tokens' iss claim; enables logins with tokens")
	f.StringVar(&s.ResourceServerID, "oauth-resource-server-id", s.ResourceServerID,
		"audience (aud claim) of tokens for this cluster, and the default prefix of their scopes")
	f.StringSliceVar(&s.Audiences, "oauth-audiences", s.Audiences, "accepted audiences in addition to --oauth-resource-server-id")
	f.StringVar(&s.AudienceClaim, "oauth-audience-claim", s.AudienceClaim,
		"claim that contains the audience, such as client_id for Amazon Cognito")
	f.StringVar(&s.ClockSkew, "oauth-clock-skew", s.ClockSkew, "tolerance for a token's exp and nbf claims")
	f.StringVar(&s.JWKSURI, "oauth-jwks-uri", s.JWKSURI,
		"https: or file: URL of the provider's key set (default: discovered from the issuer, unless --oauth-signing-keys is set)")
	f.StringVar(&s.JWKSRefresh, "oauth-jwks-refresh", s.JWKSRefresh, "interval between scheduled refreshes of the key set")
	f.StringVar(&s.CAFile, "oauth-ca-file", s.CAFile, "CA file (PEM) for verifying the provider (default: the system's CAs)")
	f.BoolVar(&s.AllowHTTP, "oauth-allow-http", s.AllowHTTP,
		"allow unencrypted HTTP to a provider on another host; anyone who can alter that traffic can forge tokens")
	f.StringSliceVar(&s.SigningKeys, "oauth-signing-keys", s.SigningKeys,
		"static signing keys as KID=FILE; a file contains a PEM public key, a PEM certificate or a JSON Web Key")
	f.StringVar(&s.DefaultKey, "oauth-default-key", s.DefaultKey, "key ID for tokens without a kid header (default: try all keys)")
	f.StringSliceVar(&s.Algorithms, "oauth-algorithms", s.Algorithms,
		"accepted signature algorithms, such as RS256 (default: all that match the key)")
	f.StringSliceVar(&s.UsernameClaims, "oauth-username-claims", s.UsernameClaims,
		"claims that contain the username, in order of preference")
	f.StringVar(&s.ScopePrefix, "oauth-scope-prefix", s.ScopePrefix, "prefix of the scopes that apply to this cluster; may be empty")
	f.StringSliceVar(&s.AdditionalScopesKey, "oauth-additional-scopes-key", s.AdditionalScopesKey,
		"claims that contain additional scopes, such as realm_access.roles")
	f.StringSliceVar(&s.ScopeAliases, "oauth-scope-aliases", s.ScopeAliases,
		"roles or scopes that stand for other scopes, each as 'ALIAS=SCOPE SCOPE'")
	s.consoleFlags(f)
}

// Enabled reports whether logins with tokens are configured.
func (s *Settings) Enabled() bool { return s.Issuer != "" }

// Check validates the settings without reading files or contacting the provider.
func (s *Settings) Check() error {
	_, err := s.policy()
	return err
}

// policy is the parsed form of the settings that decide which tokens are valid.
type policy struct {
	audiences  []string
	algorithms []jose.SignatureAlgorithm
	aliases    map[string][]string
	keyFiles   map[string]string // by key ID
	clockSkew  time.Duration
	refresh    time.Duration
}

func (s *Settings) policy() (p policy, err error) {
	if !s.Enabled() {
		if fmt.Sprint(*s) != fmt.Sprint(DefaultSettings()) { // unlike DeepEqual, this treats empty and nil lists alike
			err = errors.New("--oauth-issuer is required with other OAuth settings: set it to the iss claim of your tokens")
		}
		return p, err
	}
	p.audiences = slices.DeleteFunc(append([]string{s.ResourceServerID}, s.Audiences...), func(a string) bool { return a == "" })
	if len(p.audiences) == 0 {
		return p, errors.New("--oauth-issuer requires --oauth-resource-server-id or --oauth-audiences: " +
			"without an audience, tokens for any other application would be accepted")
	}
	if s.AudienceClaim == "" {
		return p, errors.New("--oauth-audience-claim must not be empty")
	}
	if len(s.UsernameClaims) == 0 {
		return p, errors.New("--oauth-username-claims must not be empty")
	}
	if p.clockSkew, err = duration("clock-skew", s.ClockSkew, 0, clockSkewMax); err != nil {
		return p, err
	}
	if p.refresh, err = duration("jwks-refresh", s.JWKSRefresh, fetchInterval, 7*24*time.Hour); err != nil {
		return p, err
	}
	if p.algorithms, err = parseAlgorithms(s.Algorithms); err != nil {
		return p, err
	}
	if p.aliases, err = parseAliases(s.ScopeAliases); err != nil {
		return p, err
	}
	if p.keyFiles, err = parseKeyFiles(s.SigningKeys); err != nil {
		return p, err
	}
	return p, cmp.Or(s.checkKeySource(p.keyFiles), s.checkConsole())
}

// usesKeySet reports whether keys come from a key set, and not only from static files.
func (s *Settings) usesKeySet() bool { return s.JWKSURI != "" || len(s.SigningKeys) == 0 }

func (s *Settings) checkKeySource(keyFiles map[string]string) error {
	switch _, isFile := keySetFile(s.JWKSURI); {
	case isFile:
	case s.JWKSURI != "":
		if err := s.CheckURL(s.JWKSURI); err != nil {
			return fmt.Errorf("invalid --oauth-jwks-uri: %w", err)
		}
	case s.usesKeySet():
		if err := s.CheckURL(s.Issuer); err != nil {
			return fmt.Errorf("invalid --oauth-issuer: %w", err)
		}
	case s.DefaultKey != "" && keyFiles[s.DefaultKey] == "":
		return fmt.Errorf("invalid --oauth-default-key %q: --oauth-signing-keys has no such key", s.DefaultKey)
	}
	return nil
}

// CheckURL returns an error unless it is safe to request an address of the provider.
func (s *Settings) CheckURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err == nil && u.User != nil:
		return fmt.Errorf("%q must not contain a username or password", u.Redacted())
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		return fmt.Errorf("%s is not an https URL", quote(address))
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	if u.Scheme == "http" && !s.AllowHTTP && u.Hostname() != "localhost" && !ip.IsLoopback() {
		return fmt.Errorf("%s is not encrypted; use https, or set --oauth-allow-http", quote(address))
	}
	return nil
}

// keySetFile returns the path in a file: URL.
func keySetFile(address string) (path string, ok bool) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "file" || u.Host != "" {
		return "", false
	}
	return u.Opaque + u.Path, true
}

func duration(name, text string, least, most time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < least || d > most {
		return 0, fmt.Errorf("invalid --oauth-%s %q: expected a duration between %s and %s", name, text, least, most)
	}
	return d, nil
}

func parseAlgorithms(names []string) ([]jose.SignatureAlgorithm, error) {
	if len(names) == 0 {
		return allAlgorithms, nil
	}
	var list []jose.SignatureAlgorithm
	for _, name := range names {
		if !slices.Contains(allAlgorithms, jose.SignatureAlgorithm(name)) {
			return nil, fmt.Errorf("invalid --oauth-algorithms %q: expected one of %v", name, allAlgorithms)
		}
		list = append(list, jose.SignatureAlgorithm(name))
	}
	return list, nil
}

func parseAliases(entries []string) (map[string][]string, error) {
	aliases := map[string][]string{}
	for _, entry := range entries {
		at := strings.LastIndexByte(entry, '=') // an alias may be a distinguished name, such as CN=ops
		if at <= 0 || strings.TrimSpace(entry[at+1:]) == "" {
			return nil, fmt.Errorf("invalid --oauth-scope-aliases %q: expected ALIAS=SCOPE, with spaces between scopes", entry)
		}
		alias := strings.TrimSpace(entry[:at])
		aliases[alias] = append(aliases[alias], strings.Fields(entry[at+1:])...)
	}
	return aliases, nil
}

func parseKeyFiles(entries []string) (map[string]string, error) {
	files := map[string]string{}
	for _, entry := range entries {
		id, file, _ := strings.Cut(entry, "=")
		if id == "" || file == "" {
			return nil, fmt.Errorf("invalid --oauth-signing-keys %q: expected KID=FILE", entry)
		}
		if files[id] != "" {
			return nil, fmt.Errorf("key %q is listed twice in --oauth-signing-keys", id)
		}
		files[id] = file
	}
	return files, nil
}
