package admin

import (
	"net/http"

	"trine/internal/core"
)

// oauthKeys returns the state of this node's OAuth signing keys.
func (a *Admin) oauthKeys(c *side, _ *http.Request) (any, error) {
	v := c.gate.OAuth()
	if v == nil {
		return nil, &core.Error{Op: "get OAuth signing keys", Kind: core.NotExist, Detail: "--oauth-issuer is not set on this node"}
	}
	return v.Status(), nil
}
