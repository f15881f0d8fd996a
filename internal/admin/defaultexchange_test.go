package admin

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestEmptyExchangeNameInAPathMeansTheDefaultExchange(t *testing.T) {
	for path, want := range map[string]string{
		"/api/exchanges/%2F//publish":       "/api/exchanges/%2F/amq.default/publish",
		"/api/exchanges/a//bindings/source": "/api/exchanges/a/amq.default/bindings/source",
		"/api/bindings/%2F/e//q/a%2Fb":      "/api/bindings/%2F/e/amq.default/q/a%2Fb",
		"/api/exchanges/a/%2Fpublish":       "/api/exchanges/a/%2Fpublish",
	} {
		got, mux := "", http.NewServeMux()
		mux.HandleFunc("/api/", func(_ http.ResponseWriter, r *http.Request) { got = r.URL.EscapedPath() })
		nameDefaultExchange(mux).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", path, nil))
		if got != want {
			t.Errorf("%s reached the handler as %q, want %q", path, got, want)
		}
	}
}
