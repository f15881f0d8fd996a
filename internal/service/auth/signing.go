package auth

import (
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // clients that sign their requests do so by HMAC-SHA1
	"encoding"
	"hash"

	"trine/internal/core"
	"trine/internal/front/socket"
)

// signing is what HMAC-SHA1 makes of a password before it sees a text: the states of its
// inner and its outer hash after their first block. Who has it can sign as the user, and
// cannot read the password from it.
type signing struct {
	Inner []byte `json:"inner"`
	Outer []byte `json:"outer"`
}

// Where the five words of SHA-1's state stand in what its hash says of itself.
const stateFrom, stateTo = 4, 4 + sha1.Size

func signingOf(password string) *signing {
	key := []byte(password)
	if len(key) > sha1.BlockSize {
		sum := sha1.Sum(key) //nolint:gosec // as HMAC has it
		key = sum[:]
	}
	return &signing{Inner: stateAfter(key, 0x36), Outer: stateAfter(key, 0x5c)}
}

func stateAfter(key []byte, pad byte) []byte {
	var block [sha1.BlockSize]byte
	copy(block[:], key)
	for i := range block {
		block[i] ^= pad
	}
	return said(block[:])[stateFrom:stateTo]
}

// said gives what a hash says of itself after a block.
func said(block []byte) []byte {
	h := sha1.New() //nolint:gosec // as above
	_, _ = h.Write(block)
	b, err := h.(encoding.BinaryMarshaler).MarshalBinary()
	core.Assert(err == nil && len(b) > stateTo, "failed to save hash state: %v", err)
	return b
}

// oneBlock is a hash after some block, in which another state is put.
var oneBlock = said(make([]byte, sha1.BlockSize))

func resumed(state []byte) hash.Hash {
	b := append([]byte(nil), oneBlock...)
	copy(b[stateFrom:stateTo], state)
	h := sha1.New() //nolint:gosec // as above
	err := h.(encoding.BinaryUnmarshaler).UnmarshalBinary(b)
	core.Assert(err == nil, "failed to restore hash state: %v", err)
	return h
}

// sign gives the HMAC-SHA1 of a text that stands in parts.
func (s *signing) sign(text [][]byte) []byte {
	h := resumed(s.Inner)
	for _, part := range text {
		_, _ = h.Write(part)
	}
	inner := h.Sum(nil)
	h = resumed(s.Outer)
	_, _ = h.Write(inner)
	return h.Sum(nil)
}

// Signed lets in a user who has signed a text by HMAC-SHA1, the password being the key:
// Denied where it is not signed so, or where the user may not come from there. Of a user
// whose password was never known here nothing can be checked.
func (g *Gate) Signed(user string, signature []byte, i socket.Info, text ...[]byte) (Principal, error) {
	if err := g.waits("log in"); err != nil {
		return Principal{}, err
	}
	s := g.Snapshot()
	a, key := s.users[user], g.nobody.Signing
	if a != nil && a.Signing != nil {
		key = a.Signing
	}
	right := hmac.Equal(key.sign(text), signature) // whoever asks shall not learn who is there
	switch {
	case a != nil && a.Signing == nil:
		return Principal{}, failure("log in", user, core.Denied,
			"the password was imported as a hash and cannot verify signatures; set the password again")
	case a == nil || !right:
		return Principal{}, failure("log in", user, core.Denied, "invalid username or signature")
	}
	p := Principal{User: user, Addr: Addr(i)}
	return p, g.admitLocalPassword(s, p)
}

// Knows says whether a user's password is this one, as far as signatures tell.
func (s *Snapshot) Knows(user, password string) bool {
	a := s.users[user]
	return a != nil && a.Signing != nil && hmac.Equal(a.Signing.Inner, signingOf(password).Inner)
}
