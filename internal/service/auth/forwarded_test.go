package auth_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestGuestCannotLogInThroughAnHTTPProxy(t *testing.T) {
	g, _ := opened(t, auth.Options{})
	admits := func(change func(*http.Request)) bool {
		r := httptest.NewRequest("GET", "http://127.0.0.1:15672/api/definitions", nil)
		r.RemoteAddr = "127.0.0.1:9"
		change(r)
		return g.Login("guest", "guest", auth.InfoOf(r)) == nil
	}
	for host, want := range map[string]bool{"localhost:15672": true, "LOCALHOST.": true, "[::1]:80": true, "127.0.0.2": true, "0.0.0.0:1": true,
		"mq.localhost": true, "mq.example.com": false, "10.0.0.1:80": false, "localhost.example.com": false, "127.0.0.1.example.com": false} {
		authtest.Equal(t, host, admits(func(r *http.Request) { r.Host = host }), want)
	}
	for _, header := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP", "Via"} {
		authtest.Equal(t, header, admits(func(r *http.Request) { r.Header.Set(header, "127.0.0.1") }), false)
	}
	authtest.Equal(t, "HTTP/1.0", admits(func(r *http.Request) { r.ProtoMinor = 0 }), false)
}
