package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
)

func bearerMessage(token string) string { return "n,,\x01auth=Bearer " + token + "\x01\x01" }

// bearerLogin sends a handshake and the first message of OAUTHBEARER.
func bearerLogin(r *raw, message string) *kmsg.SASLAuthenticateResponse {
	r.t.Helper()
	if a := handshake(r, 1, "OAUTHBEARER"); a == nil || a.ErrorCode != 0 {
		r.t.Fatalf("handshake: %+v", a)
	}
	a := authenticate(r, message)
	if a == nil {
		r.t.Fatal("the connection was closed")
	}
	return a
}

func isServed(r *raw) bool {
	return demand[*kmsg.MetadataResponse](r, kmsg.NewPtrMetadataRequest()) != nil
}

func TestOAuthBearer(t *testing.T) {
	issuer := oauthtest.New(t)
	s := guardedServer(t, Config{}, auth.Options{OAuth: issuer.Verifier()}) // anonymous clients are allowed
	valid, expired := issuer.Token("a,b", time.Hour), issuer.Token("a,b", -time.Second)
	expectLogin := func(t *testing.T, a *kmsg.SASLAuthenticateResponse, least, most time.Duration) {
		t.Helper()
		if d := time.Duration(a.SessionLifetimeMillis) * time.Millisecond; a.ErrorCode != 0 || len(a.SASLAuthBytes) > 0 || d < least || d > most {
			t.Errorf("got %+v, want a session of %v to %v", a, least, most)
		}
	}
	expectFailure := func(t *testing.T, r *raw, a *kmsg.SASLAuthenticateResponse, text string) {
		t.Helper()
		if a == nil || a.ErrorCode != kerr.SaslAuthenticationFailed.Code || !strings.Contains(*a.ErrorMessage, text) || r.read() != nil {
			t.Errorf("got %+v, want the error %q and the end of the connection", a, text)
		}
	}

	t.Run("valid messages", func(t *testing.T) {
		for _, message := range []string{bearerMessage(valid), "n,a=a=2Cb,\x01host=x\x01auth=bEARER  " + valid + "\x01cluster=y\x01\x01",
			bearerMessage(issuer.Sign(map[string]any{"padding": strings.Repeat("x", 48900)}))} {
			expectLogin(t, bearerLogin(s.raw(t), message), 50*time.Minute, time.Hour)
		}
	})
	t.Run("malformed messages", func(t *testing.T) {
		for message, want := range map[string]string{
			"\x01": "Invalid OAUTHBEARER",
			"n,,\x01auth=Basic " + valid + "\x01\x01": "Invalid OAUTHBEARER",
			"n,,\x01auth=Bearer " + valid:             "Invalid OAUTHBEARER",
			"n,a=root," + bearerMessage(valid)[3:]:    "authorization id",
		} {
			r := s.raw(t)
			expectFailure(t, r, bearerLogin(r, message), want)
		}
	})
	t.Run("whatever follows an invalid token fails", func(t *testing.T) {
		const challenge = `{"status":"invalid_token"}`
		for _, next := range []string{"\x01", `\x01`, bearerMessage(valid), ""} {
			r := s.raw(t)
			if a := bearerLogin(r, bearerMessage(expired)); a.ErrorCode != 0 || string(a.SASLAuthBytes) != challenge {
				t.Fatalf("got %+v, want the challenge", a)
			}
			if next != "" {
				expectFailure(t, r, authenticate(r, next), challenge)
			} else if isServed(r) {
				t.Error("the client continues as an anonymous one")
			}
		}
	})
	t.Run("handshake version 0", func(t *testing.T) {
		r := s.raw(t)
		handshake(r, 0, "OAUTHBEARER")
		r.frame([]byte(bearerMessage(valid)))
		if answer := r.read(); answer == nil || len(answer) > 0 || !isServed(r) {
			t.Errorf("got %q, want an empty answer and a session", answer)
		}
	})
	t.Run("each login sets the lifetime", func(t *testing.T) {
		r := s.raw(t)
		bearerLogin(r, bearerMessage(valid))
		expectLogin(t, bearerLogin(r, bearerMessage(issuer.Token("a,b", 3*time.Hour))), 2*time.Hour, 3*time.Hour)
		expectFailure(t, r, bearerLogin(r, bearerMessage(issuer.Token("other", time.Hour))), "Cannot change principals")

		r = s.raw(t)
		bearerLogin(r, bearerMessage(valid))
		bearerLogin(r, bearerMessage(issuer.Token("a,b", 300*time.Millisecond)))
		time.Sleep(350 * time.Millisecond)
		if isServed(r) {
			t.Error("a request is served after the token has expired")
		}
	})
	t.Run("only ACLs grant access", func(t *testing.T) {
		r := s.raw(t)
		bearerLogin(r, bearerMessage(issuer.Token("guest", time.Hour, "tag:administrator", "configure:*/*")))
		if a := demand[*kmsg.DescribeACLsResponse](r, describeAllACLs()); a.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
			t.Errorf("got %+v, want CLUSTER_AUTHORIZATION_FAILED", a)
		}
	})
	t.Run("clock skew and connections.max.reauth.ms", func(t *testing.T) {
		issuer.Settings.ClockSkew = "5m"
		s := guardedServer(t, Config{LoginMax: 600 * core.Second}, auth.Options{OAuth: issuer.Verifier()})
		expectLogin(t, bearerLogin(s.raw(t), bearerMessage(valid)), 10*time.Minute, 10*time.Minute)
		expectLogin(t, bearerLogin(s.raw(t), bearerMessage(issuer.Token("a", 2*time.Minute))), time.Minute, 2*time.Minute)
		expectLogin(t, bearerLogin(s.raw(t), bearerMessage(expired)), time.Minute, 5*time.Minute)
	})
	t.Run("not offered without an issuer", func(t *testing.T) {
		if a := handshake(guardedServer(t, Config{}, auth.Options{}).raw(t), 1, "OAUTHBEARER"); a.ErrorCode != kerr.UnsupportedSaslMechanism.Code {
			t.Errorf("got %+v, want UNSUPPORTED_SASL_MECHANISM", a)
		}
	})
}

func describeAllACLs() *kmsg.DescribeACLsRequest {
	return &kmsg.DescribeACLsRequest{Version: 1, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
}
