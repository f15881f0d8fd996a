package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/util/english"
)

// certificateNotice is how long before its expiry the status warns about a certificate.
const certificateNotice = 14 * 24 * time.Hour

// Certificate is a file with a certificate chain or with CAs that a node uses.
type Certificate struct {
	File    string     `json:"file"`
	Use     string     `json:"use"` // the flag that names the file, without its dashes
	Issued  core.Stamp `json:"issued"`
	Expires core.Stamp `json:"expires"` // when TLS handshakes begin to fail
}

// addCertificates reports the certificates of the nodes in parts that have expired, or will soon.
func (h *Report) addCertificates(parts map[core.NodeID]NodePart) {
	users := map[Certificate][]core.NodeID{}
	var order []Certificate
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		for _, c := range parts[id].Certificates {
			if users[c] = append(users[c], id); len(users[c]) == 1 {
				order = append(order, c)
			}
		}
	}
	for _, c := range order {
		subject := fmt.Sprintf("the certificate in %s (--%s) on %s", c.File, c.Use, english.Nodes(users[c]))
		date := time.UnixMilli(int64(c.Expires)).UTC().Format(time.RFC3339)
		switch left := time.Duration(c.Expires-h.At) * time.Millisecond; {
		case left < 0:
			h.addReason(Degraded, "certificate_expired", len(users[c]), "%s expired at %s, so TLS connections fail", subject, date)
			h.Next = append(h.Next, "replace "+subject+"; a node loads the new file within 10 seconds")
		case left < min(certificateNotice, time.Duration(c.Expires-c.Issued)*time.Millisecond/4): // short-lived ones are renewed late
			h.Warnings = append(h.Warnings, Warning{Kind: "certificate_expiring", Count: len(users[c]),
				Text: fmt.Sprintf("%s expires at %s; replace the file, which needs no restart", subject, date)})
		}
	}
}
