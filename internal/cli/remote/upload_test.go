package remote

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUploadsAvoidTheWindowOfHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) }))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &Client{At: server.URL, tls: tlsFiles{ca: ca}}
	for _, step := range []struct {
		client *http.Client
		want   string
	}{{&http.Client{}, "HTTP/2.0"}, {c.Uploader(0), "HTTP/1.1"}, {&http.Client{}, "HTTP/2.0"}} {
		resp, err := c.Send(t.Context(), step.client, http.MethodPost, "backup", nil, strings.NewReader("data"))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := io.ReadAll(resp.Body)
		if resp.Body.Close(); string(got) != step.want {
			t.Errorf("the request used %s, want %s", got, step.want)
		}
	}
}
