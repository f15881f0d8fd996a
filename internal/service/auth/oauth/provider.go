package oauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"trine/internal/util/textfile"
)

const (
	requestTimeout = 10 * time.Second
	redirectsMax   = 5
)

// Metadata is the part of a provider's OpenID Connect discovery document that Trine uses.
type Metadata struct {
	Issuer                      string `json:"issuer"`
	JWKSURI                     string `json:"jwks_uri"`
	AuthorizationEndpoint       string `json:"authorization_endpoint"`
	TokenEndpoint               string `json:"token_endpoint"`
	DeviceAuthorizationEndpoint string `json:"device_authorization_endpoint"`
	RevocationEndpoint          string `json:"revocation_endpoint"`
	EndSessionEndpoint          string `json:"end_session_endpoint"`
}

// checkedTransport applies Settings.CheckURL to every request, including redirects and discovered addresses.
type checkedTransport struct {
	*http.Transport
	settings *Settings
}

func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.settings.CheckURL(r.URL.String()); err != nil {
		return nil, err
	}
	return t.Transport.RoundTrip(r)
}

func newClient(s *Settings) (*http.Client, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10}
	if s.CAFile != "" {
		text, err := textfile.ReadPEM(s.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read --oauth-ca-file: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("invalid --oauth-ca-file %q: no PEM certificate found", s.CAFile)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	limitRedirects := func(_ *http.Request, via []*http.Request) error {
		if len(via) > redirectsMax {
			return errors.New("too many redirects")
		}
		return nil
	}
	return &http.Client{Transport: checkedTransport{transport, s}, Timeout: requestTimeout, CheckRedirect: limitRedirects}, nil
}

// Client returns the HTTP client for requests to the provider. It has a timeout, trusts the configured CA, and
// refuses addresses that [Settings.CheckURL] refuses.
func (v *Verifier) Client() *http.Client { return v.client }

// Discover returns the provider's discovery document, from the cache if it has been fetched before.
func (v *Verifier) Discover(ctx context.Context) (Metadata, error) {
	if m := v.metadata.Load(); m != nil {
		return *m, nil
	}
	return v.fetchMetadata(ctx)
}

func (v *Verifier) fetchMetadata(ctx context.Context) (Metadata, error) {
	address := strings.TrimSuffix(v.settings.Issuer, "/") + "/.well-known/openid-configuration"
	text, err := v.get(ctx, address)
	if err != nil {
		return Metadata{}, err
	}
	var m Metadata
	if err := json.Unmarshal(text, &m); err != nil {
		return Metadata{}, fmt.Errorf("invalid discovery document at %s: %w", address, err)
	}
	if m.Issuer != v.settings.Issuer {
		return Metadata{}, fmt.Errorf("the provider's issuer is %s, but --oauth-issuer is %q", quote(m.Issuer), v.settings.Issuer)
	}
	v.metadata.Store(&m)
	return m, nil
}

// fetchKeySet reads the key set from its file, its configured address or its discovered address.
func (v *Verifier) fetchKeySet(ctx context.Context) ([]key, error) {
	address := v.settings.JWKSURI
	if path, isFile := keySetFile(address); isFile {
		text, err := textfile.Read(path, documentBytesMax)
		if err != nil {
			return nil, err
		}
		return parseKeySet(text, true)
	}
	if address == "" {
		// The address may have changed. If only discovery fails, the previous address is still worth a try.
		_, err := v.fetchMetadata(ctx)
		m := v.metadata.Load()
		if m == nil {
			return nil, err
		}
		if address = m.JWKSURI; address == "" {
			return nil, errors.New("the discovery document has no jwks_uri; set --oauth-jwks-uri")
		}
	}
	text, err := v.get(ctx, address)
	if err != nil {
		return nil, err
	}
	return parseKeySet(text, false)
}

func (v *Verifier) get(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json, application/jwk-set+json")
	response, err := v.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: HTTP status %d", quote(address), response.StatusCode)
	}
	text, err := readDocument(response.Body)
	if err != nil {
		return nil, fmt.Errorf("GET %s: %w", quote(address), err)
	}
	return text, nil
}
