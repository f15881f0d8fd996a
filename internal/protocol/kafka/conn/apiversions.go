package conn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// APIVersions handles ApiVersions, which lists the requests that the cluster's version supports. From version 3, the
// client names its software, and the response has the cluster's features.
//
// A request with an unsupported version does not reach this handler. It gets an error in version 0.
func APIVersions(r *Request, req *kmsg.ApiVersionsRequest) {
	c := r.conn
	if req.Version >= 3 {
		if !validSoftwareName(req.ClientSoftwareName) || !validSoftwareName(req.ClientSoftwareVersion) {
			r.Reply(c.server.listVersions(req.Version, errcode.InvalidRequest))
			return
		}
		c.software = req.ClientSoftwareName + " " + req.ClientSoftwareVersion
	}
	r.Reply(c.server.listVersions(req.Version, c.handshakeCode(r.Received)))
}

// validSoftwareName reports whether s consists of letters and digits, with dots and hyphens only between them.
func validSoftwareName(s string) bool {
	for i := range len(s) {
		ch := s[i]
		alphanumeric := 'a' <= ch && ch <= 'z' || 'A' <= ch && ch <= 'Z' || '0' <= ch && ch <= '9'
		if !alphanumeric && (ch != '-' && ch != '.' || i == 0 || i == len(s)-1) {
			return false
		}
	}
	return s != ""
}

func (s *Server) listVersions(version, code int16) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version, resp.ErrorCode = version, code
	if code == errcode.InvalidRequest {
		return resp
	}
	for _, api := range s.apis {
		if api == nil || code == errcode.UnsupportedVersion && api.Key != kmsg.ApiVersions { // the client will ask again
			continue
		}
		key := kmsg.NewApiVersionsResponseApiKey()
		key.ApiKey, key.MinVersion, key.MaxVersion = int16(api.Key), api.Min, api.Max
		resp.ApiKeys = append(resp.ApiKeys, key)
	}
	settings.WithFeatures(resp, s.node.Cluster().Version())
	return resp
}
