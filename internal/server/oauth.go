package server

import (
	"context"
	"time"

	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// startOAuth returns the verifier of OAuth tokens, or nil if they are not configured. The verifier fetches the
// provider's keys in the background until stop is called, so a node starts even if the provider is down.
func (s *server) startOAuth() (v *oauth.Verifier, stop func(), err error) {
	for _, l := range s.config.oauthRemarks {
		s.log.Warn("OAuth setting has no effect or a different effect in Trine", "setting", l.Name, "why", l.Why)
	}
	v, err = oauth.New(s.config.OAuth, s.log)
	if v == nil {
		return nil, func() {}, err
	}
	v.SetClock(func() time.Time { return auth.TokenTime(s.seam.Cluster().Now()) })
	ctx, cancel := context.WithCancel(context.Background())
	go v.Run(ctx)
	return v, cancel, nil
}
