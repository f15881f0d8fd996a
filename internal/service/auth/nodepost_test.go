package auth_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func TestSignatureCoversTheBodyOfAPost(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	nodes := auth.NewNodes(b.Cluster(), nil)
	t.Cleanup(nodes.Close)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, signed := nodes.SignedBody(r); !signed || string(body) != "request" {
			t.Errorf("got %q, signed: %t", body, signed)
		}
		altered := r.Clone(r.Context())
		altered.Body = io.NopCloser(strings.NewReader("other"))
		if _, signed := nodes.SignedBody(altered); signed {
			t.Error("another body was accepted")
		}
	}))
	t.Cleanup(s.Close)
	to := core.NodeInfo{Addresses: map[string]string{auth.HTTPName: strings.TrimPrefix(s.URL, "http://")}}
	response, err := nodes.Post(t.Context(), to, "/path?a=b", []byte("request"))
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
}
