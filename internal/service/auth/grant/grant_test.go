package grant

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
)

func TestOriginIsSentOnlyForSinglePageClients(t *testing.T) {
	const origin = "https://broker:15671"
	var singlePage atomic.Bool
	var requests atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		const refusal = `{"error": "invalid_request", "error_description": "%s: wrong client type"}`
		switch got := r.Header.Get("Origin"); {
		case singlePage.Load() && got != origin:
			http.Error(w, fmt.Sprintf(refusal, "AADSTS9002327"), http.StatusBadRequest)
		case !singlePage.Load() && got != "":
			http.Error(w, fmt.Sprintf(refusal, "AADSTS9002326"), http.StatusBadRequest)
		default:
			fmt.Fprint(w, `{"access_token": "token"}`)
		}
	}))
	defer provider.Close()
	c := Client{HTTP: provider.Client(), ID: "console", Origin: origin, SinglePage: new(atomic.Bool)}
	for i, step := range []struct {
		singlePage bool
		requests   int32
	}{{false, 1}, {true, 2}, {true, 1}, {false, 2}, {false, 1}} {
		singlePage.Store(step.singlePage)
		_, err := c.Request(t.Context(), provider.URL, url.Values{})
		if got := requests.Swap(0); err != nil || got != step.requests {
			t.Errorf("step %d: got %v after %d requests, want success after %d", i, err, got, step.requests)
		}
	}
}
