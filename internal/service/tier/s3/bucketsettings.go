package s3

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// BucketSettings are the settings of a bucket that affect the objects below the store's prefix.
type BucketSettings struct {
	Versioning      bool
	ExpiresVersions bool // a lifecycle rule deletes the noncurrent versions below the whole prefix
	ObjectLock      bool

	Expirations []string // IDs of the lifecycle rules that delete current objects; positions for rules without one
	Transitions []string // IDs of the lifecycle rules that move them to another storage class
}

// BucketSettings reads the bucket's settings. After an error, it still returns those that it could read.
func (s *Store) BucketSettings(ctx context.Context) (b BucketSettings, first error) {
	read := func(setting string, request func() error) {
		first = cmp.Or(first, s.retry(ctx, "GET "+setting+" of", "", func() error {
			err := request()
			if r := minio.ToErrorResponse(err); r.StatusCode == http.StatusNotImplemented ||
				r.StatusCode == http.StatusNotFound && r.Code != minio.NoSuchBucket {
				return nil // the bucket or the server does not have it
			}
			return err
		}))
	}
	read("versioning", func() error {
		config, err := s.client.GetBucketVersioning(ctx, s.bucket)
		b.Versioning = config.Enabled()
		return err
	})
	read("object lock", func() error {
		state, _, _, _, err := s.client.GetObjectLockConfig(ctx, s.bucket)
		b.ObjectLock = state == "Enabled"
		return err
	})
	read("lifecycle rules", func() error {
		var body bytes.Buffer
		config, err := s.client.GetBucketLifecycle(withBodyCopy(ctx, &body), s.bucket)
		if err != nil {
			return err
		}
		for _, rule := range config.Rules {
			b.addRule(&rule, s.prefix)
		}
		var google struct{ Rule []googleRule }
		err = xml.Unmarshal(body.Bytes(), &google)
		for i := range google.Rule {
			b.addGoogleRule(&google.Rule[i], fmt.Sprint("#", i+1), s.prefix)
		}
		return err
	})
	return b, first
}

func (b *BucketSettings) addRule(r *lifecycle.Rule, prefix string) {
	filter := cmp.Or(r.Prefix, r.RuleFilter.Prefix, r.RuleFilter.And.Prefix)
	covers, needsTags := strings.HasPrefix(prefix, filter), !r.RuleFilter.Tag.IsEmpty() || len(r.RuleFilter.And.Tags) > 0
	if r.Status != "Enabled" || needsTags || !covers && !strings.HasPrefix(filter, prefix) {
		return
	}
	if !r.Expiration.IsDaysNull() || !r.Expiration.IsDateNull() || !r.AllVersionsExpiration.IsNull() {
		b.Expirations = append(b.Expirations, r.ID)
	}
	if !r.Transition.IsNull() {
		b.Transitions = append(b.Transitions, r.ID)
	}
	b.ExpiresVersions = b.ExpiresVersions || covers && !r.NoncurrentVersionExpiration.IsDaysNull()
}

// googleRule is a lifecycle rule in the XML API of Google Cloud Storage. Its other actions do no harm, because objects
// in all of Google's storage classes can be read at once.
type googleRule struct {
	Delete    *struct{} `xml:"Action>Delete"`
	Condition struct {
		MatchesPrefix, MatchesSuffix []string

		IsLive                                        *bool
		NumberOfNewerVersions                         int
		DaysSinceNoncurrentTime, NoncurrentTimeBefore string
		DaysSinceCustomTime, CustomTimeBefore         string // Trine's objects have no custom time
	}
}

func (b *BucketSettings) addGoogleRule(r *googleRule, id, prefix string) {
	c := &r.Condition
	covers := len(c.MatchesPrefix) == 0 || slices.ContainsFunc(c.MatchesPrefix, func(p string) bool { return strings.HasPrefix(prefix, p) })
	overlaps := covers || slices.ContainsFunc(c.MatchesPrefix, func(p string) bool { return strings.HasPrefix(p, prefix) })
	matchesName := len(c.MatchesSuffix) == 0 || slices.ContainsFunc(c.MatchesSuffix, func(suffix string) bool {
		return strings.HasSuffix(".log", suffix) || strings.HasSuffix(".index", suffix) || strings.HasSuffix("/marker", suffix)
	})
	switch {
	case r.Delete == nil || !overlaps || !matchesName || c.DaysSinceCustomTime+c.CustomTimeBefore != "":
	case c.IsLive != nil && !*c.IsLive || c.DaysSinceNoncurrentTime+c.NoncurrentTimeBefore != "":
		b.ExpiresVersions = b.ExpiresVersions || covers && c.NumberOfNewerVersions == 0
	case c.NumberOfNewerVersions == 0: // a current object has no newer version
		b.Expirations = append(b.Expirations, id)
	}
}
