package auth

import (
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"reflect"

	"trine/internal/core"
)

// Keys are what is derived from a user's password besides its Hash. With them, the user can log in to another cluster
// with SCRAM and with RocketMQ's signatures. They are as secret as the password.
type Keys struct {
	SHA256  *keys    `json:"scram_sha_256,omitempty"`
	SHA512  *keys    `json:"scram_sha_512,omitempty"`
	Signing *signing `json:"rocketmq,omitempty"`
}

// Keys returns a user's keys, or the zero value if there are none.
func (s *Snapshot) Keys(user string) Keys {
	if a := s.users[user]; a != nil {
		return Keys{a.SHA256, a.SHA512, a.Signing}
	}
	return Keys{}
}

// HasCredentials reports whether a user exists and has this hash and, unless k is nil, these keys.
func (s *Snapshot) HasCredentials(user string, h Hash, k *Keys) bool {
	a := s.users[user]
	// The password of the default user is known, and each process salts it differently.
	if a != nil && a.revision == 0 && user == guestName && h.is(guestName) {
		return true
	}
	return a != nil && a.Hash.same(&h) && (k == nil || reflect.DeepEqual(*k, s.Keys(user)))
}

// PutKeys is like PutHashed, but also stores keys that Snapshot.Keys has returned.
func PutKeys(a Account, k Keys) (core.Change, error) {
	change, err := PutHashed(a)
	if err != nil {
		return change, err
	}
	if !k.SHA256.valid(sha256.Size) || !k.SHA512.valid(sha512.Size) ||
		k.Signing != nil && (len(k.Signing.Inner) != sha1.Size || len(k.Signing.Outer) != sha1.Size) {
		return core.Change{}, failure("save user", a.Name, core.Invalid, "the keys are incomplete; export them again")
	}
	next := accountIn(change)
	next.SHA256, next.SHA512, next.Signing = k.SHA256, k.SHA512, k.Signing
	change.Value = encode(next)
	return change, nil
}

func (k *keys) valid(size int) bool {
	return k == nil || k.Iterations >= iterationsMin && len(k.Stored) == size && len(k.Server) == size
}
