package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// iterationsMin is what tools of protocols that know SCRAM use where nobody says.
const iterationsMin = 4096

// Mechanisms are those that Conversation knows.
var Mechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

// Conversation is one SCRAM login, on the server's side, as RFC 5802 has it:
//
//	client  n,,n=USER,r=NONCE            then  c=biws,r=NONCE+OURS,p=PROOF
//	server  r=NONCE+OURS,s=SALT,i=TIMES  then  v=SIGNATURE
//
// It is written here because clients built on librdkafka before 2.6 repeat their own nonce
// in front of the whole one, which libraries refuse.
type Conversation struct {
	gate      *Gate
	info      socket.Info
	mechanism string

	step  int
	valid bool
	user  string
	as    string // whom it asks to act for
	keys  *keys
	flags string // what stands in front of the client's first message
	bare  string // that message without them
	nonce string // the client's
	first string // the server's first message
}

// Conversation begins a login by a mechanism of Mechanisms.
func (g *Gate) Conversation(mechanism string, i socket.Info) (*Conversation, error) {
	if err := g.waits("log in"); err != nil {
		return nil, err
	}
	if mechanism != Mechanisms[0] && mechanism != Mechanisms[1] {
		return nil, failure("log in", "", core.Invalid, "unsupported SASL mechanism "+mechanism)
	}
	return &Conversation{gate: g, info: i, mechanism: mechanism}, nil
}

var errConversation = errors.New("unexpected or malformed SCRAM message")

// Step takes a client's message and gives the server's. After an error it is over.
func (c *Conversation) Step(message string) (string, error) {
	c.step++
	switch c.step {
	case 1:
		return c.begin(message)
	case 2:
		return c.prove(message)
	}
	return "", errConversation
}

// Valid says whether the client has shown that it knows the password.
func (c *Conversation) Valid() bool { return c.valid }

// User gives the name that the client said, whoever it is.
func (c *Conversation) User() string { return c.user }

// Done says whether nothing more is to be said.
func (c *Conversation) Done() bool { return c.step >= 2 }

// begin takes who it is. Whether there is such a user does not show.
func (c *Conversation) begin(message string) (string, error) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) != 3 || parts[0] != "n" && parts[0] != "y" {
		c.step = 2
		return "", errConversation
	}
	c.flags, c.bare = parts[0]+","+parts[1]+",", parts[2]
	fields := strings.Split(c.bare, ",")
	user, ok := value(fields[0], "n")
	as, acts := value(parts[1], "a")
	if len(fields) < 2 || !ok || parts[1] != "" && !acts {
		c.step = 2
		return "", errConversation
	}
	if c.nonce, ok = value(fields[1], "r"); !ok || c.nonce == "" {
		c.step = 2
		return "", errConversation
	}
	names := strings.NewReplacer("=2C", ",", "=3D", "=")
	c.user, c.as = names.Replace(user), names.Replace(as)
	c.keys = c.gate.keysOf(c.user, c.mechanism)
	c.first = fmt.Sprintf("r=%s%s,s=%s,i=%d", c.nonce, rand.Text(),
		base64.StdEncoding.EncodeToString(c.keys.Salt), c.keys.Iterations)
	return c.first, nil
}

func value(field, name string) (string, bool) { return strings.CutPrefix(field, name+"=") }

// keysOf gives a user's keys, and for one who is not there some that look like it.
func (g *Gate) keysOf(user, mechanism string) *keys {
	if a := g.Snapshot().users[user]; a != nil {
		if k, _ := a.kept(mechanism); *k != nil {
			return *k
		}
	}
	k, _ := g.nobody.kept(mechanism)
	no := **k
	sum := mac(sha256.New, g.secret[:], mechanism+" "+user)
	no.Salt = sum[:saltBytes]
	if sum[saltBytes]&1 == 0 { // as of those whom protocols' own tools made
		no.Iterations = iterationsMin
	}
	return &no
}

// prove takes the proof that the client knows the password, and gives the server's.
func (c *Conversation) prove(message string) (string, error) {
	rest, given, ok := cutLast(message, ",p=")
	proof, err := base64.StdEncoding.DecodeString(given)
	fields := strings.Split(rest, ",")
	if !ok || err != nil || len(fields) < 2 {
		return "", errConversation
	}
	sent := strings.TrimPrefix(strings.SplitN(c.first, ",", 2)[0], "r=")
	nonce, ok := value(fields[1], "r")
	if !ok || nonce != sent && nonce != c.nonce+sent ||
		fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(c.flags)) {
		return "", errConversation
	}
	all := c.bare + "," + c.first + "," + rest
	_, sum := c.gate.nobody.kept(c.mechanism)
	signature := mac(sum, c.keys.Stored, all)
	if len(proof) != len(signature) {
		return "", errConversation
	}
	for i := range proof {
		proof[i] ^= signature[i] // which leaves the client's key
	}
	stored := sum()
	stored.Write(proof)
	if !hmac.Equal(stored.Sum(nil), c.keys.Stored) {
		return "", errors.New("invalid username or password")
	}
	c.valid = true
	return "v=" + base64.StdEncoding.EncodeToString(mac(sum, c.keys.Server, all)), nil
}

func cutLast(s, sep string) (before, after string, found bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

// Principal gives who it was once the conversation is Valid. Nobody may act for
// another, nor come from where the user may not.
func (c *Conversation) Principal() (Principal, error) {
	user := c.user
	denied := func(why string) (Principal, error) {
		return Principal{}, failure("log in", user, core.Denied, why)
	}
	if !c.valid {
		return denied("SCRAM exchange is incomplete")
	}
	if c.as != "" && c.as != user {
		return denied("authorization ID " + c.as + " does not match the username")
	}
	p := Principal{User: user, Addr: Addr(c.info)}
	s := c.gate.Snapshot()
	if s.users[user] == nil {
		return denied(string(NoUser))
	}
	if err := c.gate.admitLocalPassword(s, p); err != nil {
		return Principal{}, err
	}
	return p, nil
}
