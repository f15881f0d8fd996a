package socket

import (
	"net/netip"
	"net/url"
	"strings"
)

// ForwardingHeaders are the request headers that HTTP proxies add. Their values are never trusted, but their presence
// shows that the address of the connection is not that of the client.
var ForwardingHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

// IsLocalHost reports whether the value of a Host header can refer only to the client's own machine. Any other name
// that arrives over a loopback connection may come from a reverse proxy, or from a web page that has rebound its name.
func IsLocalHost(header string) bool {
	host := strings.TrimSuffix(strings.ToLower((&url.URL{Host: header}).Hostname()), ".")
	addr, _ := netip.ParseAddr(host)
	return host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost") || addr.IsLoopback() || addr.IsUnspecified()
}
