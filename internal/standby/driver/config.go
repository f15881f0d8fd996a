package driver

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/service/links"
)

// siteKey is the document that identifies this cluster. Kafka's cluster ID cannot, because a standby copies it.
// It outlives links, because the origins of copied streams are derived from it.
const siteKey = "cluster/site"

// config is links.Link.Config. The two ends have the same secret and selection.
type config struct {
	Site     uint64   `json:"site,string"`
	PeerSite uint64   `json:"peer_site,string"`
	Secret   []byte   `json:"secret"`
	Peer     endpoint `json:"peer"`

	Topics     []string `json:"topics,omitempty"`
	Queues     []string `json:"queues,omitempty"`
	VHost      string   `json:"vhost,omitempty"`
	ServeReads bool     `json:"serve_reads,omitempty"`
}

// endpoint describes how to reach a cluster.
type endpoint struct {
	URLs []string `json:"urls"`
	links.Security
}

func parseConfig(link links.Link) (c config, err error) {
	if err := json.Unmarshal(link.Config, &c); err != nil {
		return config{}, core.Fail("read link", core.Invalid, "the configuration of %q is corrupt", link.Name)
	}
	return c, nil
}

func (c *config) choice() backup.Choice {
	return backup.Choice{Topics: c.Topics, Queues: c.Queues, Host: c.VHost}
}

func (c *config) whole() bool { return len(c.Topics)+len(c.Queues) == 0 }

// credential returns the Authorization header of the requests that one end sends. It differs between the directions,
// so a cluster never accepts its own requests.
func (c *config) credential(from, to uint64) string {
	mac := hmac.New(sha256.New, c.Secret)
	fmt.Fprintf(mac, "%d>%d", from, to)
	return "TrineLink " + hex.EncodeToString(mac.Sum(nil))
}

// accepts reports whether an Authorization header comes from the other cluster.
func (c *config) accepts(header string) bool {
	return len(c.Secret) > 0 && hmac.Equal([]byte(header), []byte(c.credential(c.PeerSite, c.Site)))
}

// normalize validates e, and brings its URLs into one form. flag is the name under which users know the URLs.
func (e *endpoint) normalize(flag string) error {
	if len(e.URLs) == 0 {
		return fmt.Errorf("%s is required; specify the URLs of HTTP listeners, such as https://node1.example.com:15671", flag)
	}
	var urls []string
	for _, text := range e.URLs {
		u, err := links.ParseURL(text, "https", "http")
		if err != nil {
			return fmt.Errorf("%s: %w", flag, err)
		}
		if strings.Trim(u.Path, "/") != "" {
			return fmt.Errorf("%s: the URL %q must not have a path", flag, text)
		}
		if normal := u.Scheme + "://" + strings.ToLower(u.Host); !slices.Contains(urls, normal) {
			urls = append(urls, normal)
		}
	}
	e.URLs = urls
	return nil
}

// site returns the number that identifies this cluster, which it generates on first use.
func (d *Driver) site(ctx context.Context) (uint64, error) {
	if _, found := d.cluster.Get(siteKey); !found {
		id := strconv.FormatUint(max(rand.Uint64(), 1), 10)
		err := d.put(ctx, core.Change{Key: siteKey, Value: []byte(id), Expect: core.NoRevision})
		if err != nil && core.KindOf(err) != core.Conflict {
			return 0, err
		}
	}
	document, found := d.cluster.Get(siteKey)
	if !found {
		return 0, core.Fail("identify cluster", core.Unavailable, "this node's metadata is out of date; retry")
	}
	return strconv.ParseUint(string(document.Value), 10, 64)
}
