package admin

import (
	"trine/internal/core"
	"trine/internal/service/auth/oauth"
	"trine/internal/service/httpjson"
)

// oauthKeys returns the state of this node's OAuth signing keys.
func (a *Admin) oauthKeys(*httpjson.Request, httpjson.None) (oauth.KeyStatus, error) {
	v := a.side.Load().gate.OAuth()
	if v == nil {
		return oauth.KeyStatus{}, core.Fail("get OAuth signing keys", core.NotExist, "--oauth-issuer is not set on this node")
	}
	return v.Status(), nil
}
