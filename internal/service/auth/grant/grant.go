package grant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
)

// responseBytesMax limits a response, which can contain an access token, a refresh token and an ID token.
const responseBytesMax = 256 << 10

// Client is an OAuth 2 client. The caller must make sure that the endpoints are safe to receive its secrets.
type Client struct {
	HTTP   *http.Client
	ID     string
	Secret string // empty for a public client

	// Microsoft Entra ID requires an Origin header from a client that is registered as a single-page application, and
	// forbids it for all others. If SinglePage is set, Request detects the client's type and remembers it there.
	Origin     string
	SinglePage *atomic.Bool
}

// Error codes of Microsoft Entra ID.
const (
	originForbidden = "AADSTS9002326"
	originRequired  = "AADSTS9002327"
)

// Response is a successful response of a token endpoint.
type Response struct {
	AccessToken  string      `json:"access_token"`
	RefreshToken string      `json:"refresh_token"`
	IDToken      string      `json:"id_token"`
	ExpiresIn    json.Number `json:"expires_in"` // seconds; some providers send a string
}

// Error is the provider's refusal of a grant. Other errors of [Client.Request] may be temporary.
type Error struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (e *Error) Error() string {
	if e.Description == "" {
		return fmt.Sprintf("the identity provider refused the request: %.100q", e.Code)
	}
	return fmt.Sprintf("the identity provider refused the request: %.100q: %.300q", e.Code, e.Description)
}

// Request exchanges the grant in form for tokens.
func (c Client) Request(ctx context.Context, endpoint string, form url.Values) (Response, error) {
	body, err := c.Post(ctx, endpoint, form)
	if refusal, ok := errors.AsType[*Error](err); ok && c.SinglePage != nil {
		if required := strings.Contains(refusal.Description, originRequired); required || strings.Contains(refusal.Description, originForbidden) {
			c.SinglePage.Store(required)
			body, err = c.Post(ctx, endpoint, form)
		}
	}
	if err != nil {
		return Response{}, err
	}
	var tokens Response
	if json.Unmarshal(body, &tokens) != nil || tokens.AccessToken == "" {
		return Response{}, fmt.Errorf("the response of %s contains no access token", endpoint)
	}
	return tokens, nil
}

// Post sends a form with the client's credentials to an endpoint of the provider, and returns the response body.
func (c Client) Post(ctx context.Context, endpoint string, form url.Values) ([]byte, error) {
	if c.Secret == "" {
		form.Set("client_id", c.ID)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "application/json")
	if c.SinglePage != nil && c.SinglePage.Load() {
		r.Header.Set("Origin", c.Origin)
	}
	if c.Secret != "" {
		r.SetBasicAuth(url.QueryEscape(c.ID), url.QueryEscape(c.Secret))
	}
	direct := *c.HTTP // a redirect would pass the form to another server
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	resp, err := direct.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax))
	if err != nil || resp.StatusCode == http.StatusOK {
		return body, err
	}
	refusal := &Error{}
	isRefusal := resp.StatusCode/100 == 4 && resp.StatusCode != http.StatusTooManyRequests
	if isRefusal && json.Unmarshal(body, refusal) == nil && refusal.Code != "" {
		return nil, refusal
	}
	return nil, fmt.Errorf("%s responded with status %d", endpoint, resp.StatusCode)
}
