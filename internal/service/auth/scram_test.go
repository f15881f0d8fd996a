package auth_test

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

const malformedSCRAM = "malformed SCRAM message"

// converse runs SCRAM-SHA-256 as in RFC 5802. In final, HEADER, NONCE and PROOF are replaced with the correct values.
func converse(t *testing.T, c *auth.Conversation, first, final, password string) error {
	challenge, encoding := authtest.Must(c.Step(first)), base64.StdEncoding
	var nonce, salt string
	var iterations int
	authtest.Must(fmt.Sscanf(strings.ReplaceAll(challenge, ",", " "), "r=%s s=%s i=%d", &nonce, &salt, &iterations))
	authtest.Equal(t, "finished after one message", c.Done() || c.Valid(), false)
	bare := strings.SplitN(first, ",", 3)[2]
	final = strings.NewReplacer("HEADER", encoding.EncodeToString([]byte(strings.TrimSuffix(first, bare))), "NONCE", nonce).Replace(final)
	withoutProof, _, _ := strings.Cut(final, ",p=")
	sign := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	key := authtest.Must(pbkdf2.Key(sha256.New, password, authtest.Must(encoding.DecodeString(salt)), iterations, sha256.Size))
	proof, transcript := sign(key, "Client Key"), bare+","+challenge+","+withoutProof
	stored := sha256.Sum256(proof)
	subtle.XORBytes(proof, proof, sign(stored[:], transcript))
	verifier, err := c.Step(strings.Replace(final, ",p=PROOF", ",p="+encoding.EncodeToString(proof), 1))
	if authtest.Equal(t, "finished and valid", [2]bool{c.Done(), c.Valid()}, [2]bool{true, err == nil}); err != nil {
		return err
	}
	authtest.Equal(t, "server signature", verifier, "v="+encoding.EncodeToString(sign(sign(key, "Server Key"), transcript)))
	authtest.Error(t, "third message", authtest.ErrorOf(c.Step(final)), malformedSCRAM)
	return authtest.ErrorOf(c.Principal())
}

func TestSCRAMAcceptsOnlyWellFormedMessages(t *testing.T) {
	f := newFixture(t, "", auth.Options{})
	f.meta.Store(fullUser("ann", "x"), fullUser("a,b=c", "x"), fullUser("blocked", "x"), hashedUser("hashed"))
	f.block("blocked")
	begin := func() *auth.Conversation { return authtest.Must(f.Conversation(auth.Mechanisms[0], far)) }
	for _, first := range []string{"", "n,", "p=tls-unique,,n=ann,r=abc", "n,,n=ann", "n,,ann,r=abc", "n,ann,n=ann,r=abc", "n,,n=ann,r=", "n,,n=ann,abc"} {
		c := begin()
		authtest.Error(t, first, authtest.ErrorOf(c.Step(first)), malformedSCRAM)
		authtest.Equal(t, "finished after "+first, c.Done(), true)
	}
	const first, final = "n,,n=ann,r=abc", "c=HEADER,r=NONCE,p=PROOF"
	for _, c := range []struct{ first, final, want string }{
		{first, final, ""},
		{"y,a=a=2Cb=3Dc,n=a=2Cb=3Dc,r=abc,x=extension", "c=HEADER,r=NONCE,x=extension,p=PROOF", ""},
		{first, "c=HEADER,r=abcNONCE,p=PROOF", ""}, // librdkafka before 2.6
		{first, "c=HEADER,r=abc,p=PROOF", malformedSCRAM},
		{first, "c=HEADER,NONCE,p=PROOF", malformedSCRAM},
		{first, "c=eSws,r=NONCE,p=PROOF", malformedSCRAM},
		{first, "c=HEADER,p=PROOF", malformedSCRAM},
		{first, "c=HEADER,r=NONCE", malformedSCRAM},
		{first, final + "!", malformedSCRAM},
		{first, "c=HEADER,r=NONCE,p=AAAA", malformedSCRAM},
		{"n,a=guest,n=ann,r=abc", final, "authorization ID guest does not match"},
		{"n,,n=blocked,r=abc", final, "user is blocked"},
		{"n,,n=hashed,r=abc", final, "invalid username or password"},
		{"n,,n=guest,r=abc", final, "invalid username or password"},
	} {
		authtest.Error(t, c.first+" "+c.final, converse(t, begin(), c.first, c.final, "x"), c.want)
	}
}

func TestSCRAMChallengesOfUnknownUsersHaveBothUsualIterationCounts(t *testing.T) {
	g, _ := authtest.Open(t, auth.Options{HashCost: cheapHashCost, Rand: strings.NewReader(strings.Repeat("fixed", 100))})
	counts := map[string]bool{}
	for i := range 20 {
		challenge := authtest.Must(authtest.Must(g.Conversation(auth.Mechanisms[i%2], far)).Step(fmt.Sprintf("n,,n=user%d,r=abc", i)))
		_, count, _ := strings.Cut(challenge, ",i=")
		counts[count] = true
	}
	authtest.Equal(t, "counts", counts, map[string]bool{"4096": true, fmt.Sprint(g.Snapshot().Iterations("guest", auth.Mechanisms[0])): true})
}

func TestLocalPasswordsRequireTheInternalBackend(t *testing.T) {
	const disabled = "local passwords are disabled"
	for chain, want := range map[string][2]string{"": {}, localAndLDAP: {}, onlyLDAP: {disabled, "user not found"},
		splitChain("ldap", "internal"): {disabled, ""}} {
		f := newFixture(t, chain, auth.Options{})
		authtest.Error(t, "password", f.Login("guest", "guest", near), want[0])
		authtest.Error(t, "signature", authtest.ErrorOf(f.Signed("guest", signed("guest", "text"), near, []byte("text"))), want[0])
		authtest.Error(t, "SCRAM", converse(t, authtest.Must(f.Conversation(auth.Mechanisms[0], near)), "n,,n=guest,r=abc", "c=HEADER,r=NONCE,p=PROOF", "guest"), want[0])
		authtest.Error(t, "certificate", f.Admit("guest", near), want[1])
		f.meta.Store(document("gate/user/", `{"v":2}`))
		authtest.Error(t, "certificate without a name", f.Admit("", near), "user not found")
	}
}
