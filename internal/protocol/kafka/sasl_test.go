package kafka

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// guardedServer gives a server with users: guest, and those that a test makes.
func guardedServer(t *testing.T, cfg Config, o auth.Options) *server {
	t.Helper()
	return serveOver(t, cfg, func(b *fronttest.Broker, cfg *Config) {
		o.HashCost = auth.MinHashCost
		g, err := auth.New(b.Cluster(), o)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.Await(within(t)); err != nil {
			t.Fatal(err)
		}
		cfg.Gate = g
	})
}

// asGuest logs in as the administrator who is there as installed.
var asGuest = kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism())

// user makes a user with a password, as RabbitMQ's tools do.
func (s *server) user(t *testing.T, name, password string, tags ...string) {
	t.Helper()
	c, err := auth.PutUser(auth.Account{Name: name, Tags: tags}, password, auth.MinHashCost, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	told := make(chan error, 1)
	s.core.Cluster().Put([]core.Change{c}, func(_ core.Revision, err error) { told <- err })
	if err := <-told; err != nil {
		t.Fatal(err)
	}
}

func mechanisms(user, password string) map[string]sasl.Mechanism {
	return map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
	}
}

func TestUsersLogInByEveryMechanism(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{Anonymous: []netip.Prefix{}})
	s.user(t, "ann", "secret", auth.AdministratorTag)
	ctx := within(t)
	for name, m := range mechanisms("ann", "secret") {
		if err := s.client(t, kgo.SASL(m)).Ping(ctx); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, c := range []struct{ who, user, password string }{{"another password", "ann", "Secret"},
		{"nobody", "bob", "secret"}} {
		for name, m := range mechanisms(c.user, c.password) {
			began := time.Now()
			err := s.client(t, kgo.SASL(m), kgo.RetryTimeout(time.Second)).Ping(ctx)
			if !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("%s by %s: %v", c.who, name, err)
			}
			if d := time.Since(began); d < 80*time.Millisecond {
				t.Errorf("%s by %s is refused after %v, guessing is cheap", c.who, name, d)
			}
		}
	}
	if err := s.client(t, kgo.RetryTimeout(time.Second)).Ping(ctx); err == nil {
		t.Error("without a login somebody is served who needs one")
	}
}

// raw speaks to a server byte by byte.
type raw struct {
	t *testing.T
	c net.Conn
}

func (s *server) raw(t *testing.T) *raw {
	c, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(time.Minute))
	return &raw{t, c}
}

func (r *raw) frame(b []byte) {
	r.t.Helper()
	if _, err := r.c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)); err != nil {
		r.t.Fatal(err)
	}
}

// read gives the next frame, nil where the connection has ended.
func (r *raw) read() []byte {
	r.t.Helper()
	var size [4]byte
	if _, err := io.ReadFull(r.c, size[:]); err != nil {
		if errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*net.OpError)) &&
			strings.Contains(err.Error(), "timeout") {
			r.t.Fatal("no answer, and no end: ", err)
		}
		return nil
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(r.c, b); err != nil {
		r.t.Fatal(err)
	}
	return b
}

// demand sends a request and reads its answer; nil: the connection has ended.
func demand[R kmsg.Response](r *raw, q kmsg.Request) R {
	r.t.Helper()
	var none R
	b := kmsg.NewRequestFormatter().AppendRequest(nil, q, 7)
	r.frame(b[4:])
	in := r.read()
	if in == nil {
		return none
	}
	a := q.ResponseKind()
	skip := 4
	if q.IsFlexible() {
		skip++
	}
	if err := a.ReadFrom(in[skip:]); err != nil {
		r.t.Fatal(err)
	}
	return a.(R)
}

func handshake(r *raw, version int16, mechanism string) *kmsg.SASLHandshakeResponse {
	r.t.Helper()
	q := kmsg.NewPtrSASLHandshakeRequest()
	q.Version, q.Mechanism = version, mechanism
	return demand[*kmsg.SASLHandshakeResponse](r, q)
}

func authenticate(r *raw, token string) *kmsg.SASLAuthenticateResponse {
	r.t.Helper()
	q := kmsg.NewPtrSASLAuthenticateRequest()
	q.Version, q.SASLAuthBytes = 2, []byte(token)
	return demand[*kmsg.SASLAuthenticateResponse](r, q)
}

func TestWhatIsWrongWithALoginIsToldAsInKafka(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	for _, c := range []struct{ mechanism, token, want string }{
		{"PLAIN", "guest", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"},
		{"PLAIN", "\x00guest\x00guest\x00x", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"},
		{"PLAIN", "\x00\x00guest", "Authentication failed: username not specified"},
		{"PLAIN", "\x00guest\x00", "Authentication failed: password not specified"},
		{"PLAIN", "\x00guest\x00Guest", "Authentication failed: Invalid username or password"},
		{"PLAIN", "\x00nobody\x00guest", "Authentication failed: Invalid username or password"},
		{"PLAIN", "root\x00guest\x00guest", "Authentication failed: Client requested an authorization id " +
			"that is different from username"},
		{"SCRAM-SHA-256", "\xff\x00", "Authentication failed during authentication due to invalid " +
			"credentials with SASL mechanism SCRAM-SHA-256"},
		{"SCRAM-SHA-512", strings.Repeat("n", 60_000), "Authentication failed during authentication due to " +
			"invalid credentials with SASL mechanism SCRAM-SHA-512"},
	} {
		r := s.raw(t)
		if a := handshake(r, 1, c.mechanism); a == nil || a.ErrorCode != 0 || len(a.SupportedMechanisms) != 3 {
			t.Fatalf("%+v", a)
		}
		a := authenticate(r, c.token)
		if a == nil || a.ErrorCode != kerr.SaslAuthenticationFailed.Code || a.ErrorMessage == nil ||
			*a.ErrorMessage != c.want {
			t.Errorf("%s %.30q: %+v", c.mechanism, c.token, a)
		}
		if r.read() != nil {
			t.Errorf("%s %.30q: the connection goes on", c.mechanism, c.token)
		}
	}
	r := s.raw(t)
	if a := handshake(r, 1, "GSSAPI"); a == nil || a.ErrorCode != kerr.UnsupportedSaslMechanism.Code || r.read() != nil {
		t.Errorf("an unknown mechanism: %+v, or the connection goes on", a)
	}
	r = s.raw(t)
	handshake(r, 1, "PLAIN")
	if demand[*kmsg.MetadataResponse](r, kmsg.NewPtrMetadataRequest()) != nil {
		t.Error("a request within a login is answered")
	}
	r = s.raw(t)
	handshake(r, 1, "PLAIN")
	r.c.Write(binary.BigEndian.AppendUint32(nil, 1<<20))
	if r.read() != nil {
		t.Error("a token of a megabyte is waited for")
	}
	r = s.raw(t)
	if a := authenticate(r, "\x00guest\x00guest"); a == nil || a.ErrorCode != kerr.IllegalSaslState.Code {
		t.Errorf("a token without a handshake: %+v", a)
	}
}

// TestOldClientsLogInWithoutRequests: version 0 of the handshake is followed by tokens alone.
// TestALoginIsNeverJudgedOnTheNodesLoop: who needs no login may send one behind a request that
// waits for the catalog. It begins on the loop then, which would stand still while a password
// is judged.
func TestALoginIsNeverJudgedOnTheNodesLoop(t *testing.T) {
	handed := make(chan func(), 10)
	s := guardedServer(t, Config{Later: func(at core.Time, do func()) {
		if at == 0 {
			handed <- do
		}
	}}, auth.Options{})
	r := s.raw(t)
	waits := kmsg.NewPtrMetadataRequest()
	waits.Version, waits.Topics = 4, []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("unknown")}}
	begins := kmsg.NewPtrSASLHandshakeRequest()
	begins.Version, begins.Mechanism = 1, "PLAIN"
	logs := kmsg.NewPtrSASLAuthenticateRequest()
	logs.SASLAuthBytes = []byte("\x00guest\x00guest")
	var all []byte
	for i, q := range []kmsg.Request{waits, begins, logs} {
		all = append(all, frame(q, q.GetVersion(), int32(i))...)
	}
	if _, err := r.c.Write(all); err != nil {
		t.Fatal(err)
	}
	r.read()
	r.read()
	answer := make(chan []byte, 1)
	go func() { answer <- r.read() }() // awaited below
	select {
	case judge := <-handed:
		judge()
	case <-answer:
		t.Fatal("the password was judged where the request began: on the loop")
	}
	if a := <-answer; len(a) < 6 || a[4] != 0 || a[5] != 0 {
		t.Fatalf("the login failed: %x", a)
	}
}

func TestOldClientsLogInWithoutRequests(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	r := s.raw(t)
	handshake(r, 0, "PLAIN")
	r.frame([]byte("\x00guest\x00guest"))
	if a := r.read(); a == nil || len(a) != 0 {
		t.Fatalf("%q", a)
	}
	if a := demand[*kmsg.MetadataResponse](r, kmsg.NewPtrMetadataRequest()); a == nil || len(a.Brokers) != 1 {
		t.Fatalf("%+v", a)
	}
	r = s.raw(t)
	handshake(r, 0, "PLAIN")
	r.frame([]byte("\x00guest\x00wrong"))
	if r.read() != nil {
		t.Error("a wrong password is answered")
	}
}

func TestALoginIsRepeatedInTime(t *testing.T) {
	s := guardedServer(t, Config{LoginMax: 200 * core.Second}, auth.Options{})
	s.user(t, "ann", "secret")
	login := func(r *raw, mechanism, token string) *kmsg.SASLAuthenticateResponse {
		if a := handshake(r, 1, mechanism); a == nil || a.ErrorCode != 0 {
			t.Fatalf("%+v", a)
		}
		return authenticate(r, token)
	}
	r, late, other := s.raw(t), s.raw(t), s.raw(t)
	for _, r := range []*raw{r, late, other} {
		if a := login(r, "PLAIN", "\x00guest\x00guest"); a == nil || a.SessionLifetimeMillis != 200_000 {
			t.Fatalf("%+v", a)
		}
	}
	if a := handshake(r, 1, "PLAIN"); a == nil || a.ErrorCode != kerr.IllegalSaslState.Code {
		t.Errorf("a second login at once: %+v", a)
	}
	s.pass(110 * time.Second)
	if a := login(r, "PLAIN", "\x00guest\x00guest"); a == nil || a.ErrorCode != 0 {
		t.Errorf("%+v", a)
	}
	if a := login(other, "PLAIN", "\x00ann\x00secret"); a == nil || a.ErrorCode != kerr.SaslAuthenticationFailed.Code ||
		*a.ErrorMessage != "Cannot change principals during re-authentication from User.guest: User.ann" {
		t.Errorf("another user on the same connection: %+v", a)
	}
	s.pass(110 * time.Second)
	if demand[*kmsg.MetadataResponse](late, kmsg.NewPtrMetadataRequest()) != nil {
		t.Error("a login that is too old is good enough")
	}
	if demand[*kmsg.MetadataResponse](r, kmsg.NewPtrMetadataRequest()) == nil {
		t.Error("who has logged in again is not served")
	}
}

func TestClientsLogInAgainByThemselves(t *testing.T) {
	s := guardedServer(t, Config{LoginMax: 2 * core.Second}, auth.Options{})
	c := s.client(t, kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism()))
	for range 5 {
		if err := c.Ping(within(t)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(700 * time.Millisecond)
	}
}

// TestToolsMakeUsers: who is made by Kafka's tools logs in under every protocol, and is
// gone when the last of what it logs in with is.
func TestToolsMakeUsers(t *testing.T) {
	s := guardedServer(t, Config{}, auth.Options{})
	a := kadm.NewClient(s.client(t, asGuest))
	ctx := within(t)
	up := func(m kadm.ScramMechanism, password string, n int32) kadm.UpsertSCRAM {
		return kadm.UpsertSCRAM{User: "ann", Mechanism: m, Iterations: n, Password: password}
	}
	alter := func(del []kadm.DeleteSCRAM, up []kadm.UpsertSCRAM) *kadm.AlteredUserSCRAM {
		t.Helper()
		rs, err := a.AlterUserSCRAMs(ctx, del, up)
		if err != nil || len(rs) != 1 {
			t.Fatal(rs, err)
		}
		for _, r := range rs {
			return &r
		}
		return nil
	}
	if r := alter(nil, []kadm.UpsertSCRAM{up(kadm.ScramSha256, "secret", 4096), up(kadm.ScramSha512, "secret", 8192)}); r.Err != nil {
		t.Fatal(r.Err)
	}
	for name, m := range mechanisms("ann", "secret") {
		if err := s.client(t, kgo.SASL(m)).Ping(ctx); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	type upsert = kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	for _, c := range []struct {
		up   []upsert
		want *kerr.Error
	}{
		{[]upsert{{Name: "bob", Mechanism: 1, Iterations: 4095}}, kerr.UnacceptableCredential},
		{[]upsert{{Name: "bob", Mechanism: 1, Iterations: 16385}}, kerr.UnacceptableCredential},
		{[]upsert{{Name: "", Mechanism: 1, Iterations: 4096}}, kerr.UnacceptableCredential},
		{[]upsert{{Name: "bob", Mechanism: 3, Iterations: 4096}}, kerr.UnsupportedSaslMechanism},
		{[]upsert{{Name: "bob", Mechanism: 1, Iterations: 4096}, {Name: "bob", Mechanism: 1, Iterations: 4096}},
			kerr.DuplicateResource},
	} {
		q := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		q.Upsertions = c.up
		r, err := q.RequestWith(ctx, s.client(t, asGuest))
		if err != nil || len(r.Results) != 1 || r.Results[0].ErrorCode != c.want.Code {
			t.Errorf("%+v: %+v, %v, want %v", c.up, r, err, c.want)
		}
	}
	if r := alter([]kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha256}}, nil); !errors.Is(r.Err, kerr.ResourceNotFound) {
		t.Error("somebody is deleted who is not there: ", r.Err)
	}
	shown, err := a.DescribeUserSCRAMs(ctx)
	if err != nil || len(shown["ann"].CredInfos) != 2 || shown["ann"].CredInfos[1].Iterations != 8192 ||
		len(shown["guest"].CredInfos) != 2 {
		t.Errorf("%+v, %v", shown, err)
	}
	if shown, err := a.DescribeUserSCRAMs(ctx, "nobody"); err != nil || !errors.Is(shown["nobody"].Err, kerr.ResourceNotFound) {
		t.Errorf("%+v, %v", shown, err)
	}
	alter([]kadm.DeleteSCRAM{{User: "ann", Mechanism: kadm.ScramSha256}}, nil)
	if err := s.client(t, kgo.SASL(mechanisms("ann", "secret")["SCRAM-SHA-512"])).Ping(ctx); err != nil {
		t.Error("the other mechanism: ", err)
	}
	alter([]kadm.DeleteSCRAM{{User: "ann", Mechanism: kadm.ScramSha512}}, nil)
	if _, there := s.front.cfg.Gate.Account("ann"); there {
		t.Error("a user who cannot log in is left")
	}
}
