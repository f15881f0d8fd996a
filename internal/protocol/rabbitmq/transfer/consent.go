package transfer

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// The runtime's documents. Every release omits the prefix "cluster/" from backups, so a restore brings no consent.
const (
	documentPrefix = "cluster/transfers/"
	consentPrefix  = documentPrefix + "consent/"
	claimPrefix    = documentPrefix + "claim/"
)

// Components are the components whose parameters define transfers.
var Components = []string{"shovel", "federation-upstream", "federation-upstream-set"}

// NoConsent is the reason why a transfer without consent is stopped.
const NoConsent = "not started because it was stored by an earlier release, restored from a backup, " +
	"copied by a link or read from --definitions"

// Author is who started a transfer. Its connections to the local cluster have the author's permissions.
type Author struct {
	User string     `json:"user,omitempty"`
	ID   string     `json:"id,omitempty"`  // see auth.Ref
	Addr netip.Addr `json:"addr,omitzero"` // access rules can depend on it

	// Unrestricted is set for --definitions-autostart, and for an administrator who has an OAuth token or a directory login
	// instead of an account. Both could create a user with any permissions.
	Unrestricted bool `json:"unrestricted,omitempty"`
	OAuth        bool `json:"oauth,omitempty"` // the author has no account

	// Backend is auth.Principal.AuditBackend. Releases before 0.9.0 do not store it, so it must not affect permissions.
	Backend string `json:"backend,omitempty"`
}

func (a Author) ref() auth.Ref { return auth.Ref{Name: a.User, ID: a.ID} }

// AuthorOf returns the author for the caller of a request.
func AuthorOf(g acl.Gate, p auth.Principal, administrator bool) Author {
	return Author{User: p.User, ID: g.RefTo(p.User).ID, Addr: p.Addr, OAuth: !p.Local(), Unrestricted: !p.Local() && administrator, Backend: p.AuditBackend()}
}

// Consent is a user's permission to run the transfers of a parameter.
type Consent struct {
	Given   bool
	Author  Author
	Version string // changes with the parameter's value and its author
}

// consentDocument applies to one value of a parameter. A node of an earlier release that changes the value leaves
// the document as it is, and so invalidates it.
type consentDocument struct {
	Author Author `json:"author"`
	Digest string `json:"digest"`
}

func digest(value []byte) string {
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:])
}

func consentKey(p topology.Parameter) string {
	return consentPrefix + topology.ParameterKey(p.VHost, p.Component, p.Name)
}

// ConsentOf returns the consent for the value in p.
func ConsentOf(c front.Cluster, p topology.Parameter) Consent {
	stored, _ := c.Get(consentKey(p))
	var d consentDocument
	if json.Unmarshal(stored.Value, &d) != nil || d.Digest != digest(p.Value) {
		return Consent{Version: digest(p.Value)}
	}
	if d.Author.ID == "" {
		d.Author.ID = auth.RefAt(c, d.Author.User, stored.Revision).ID
	}
	return Consent{Given: true, Author: d.Author, Version: digest(stored.Value)}
}

// Consent is ConsentOf for the supervisor's cluster.
func (s *Supervisor) Consent(p topology.Parameter) Consent { return ConsentOf(s.cluster, p) }

// GiveConsent returns the change that lets the transfers of p run on behalf of author.
func GiveConsent(p topology.Parameter, author Author) core.Change {
	value, _ := json.Marshal(consentDocument{author, digest(p.Value)}) // these types always encode
	return core.Change{Key: consentKey(p), Value: value}
}

// Remove returns the changes that delete a parameter and its consent.
func Remove(p topology.Parameter) []core.Change {
	changes := []core.Change{{Key: topology.ParameterKey(p.VHost, p.Component, p.Name)}}
	if slices.Contains(Components, p.Component) {
		changes = append(changes, core.Change{Key: consentKey(p)})
	}
	return changes
}

// removeStaleConsents deletes the consents whose parameter was deleted with its virtual host or by an earlier
// release, so that they cannot apply to a later parameter with the same value.
func (s *Supervisor) removeStaleConsents(documents map[string]core.Document) {
	for key, d := range documents {
		if parameter, ok := strings.CutPrefix(key, consentPrefix); ok {
			// Get can lag behind Watch. Once it returns this consent, it also knows the parameter stored with it.
			current, _ := s.cluster.Get(key)
			if _, exists := s.cluster.Get(parameter); !exists && current.Revision == d.Revision {
				s.put(core.Change{Key: key, Expect: d.Revision})
			}
		}
	}
}
