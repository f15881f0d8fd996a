package s3

import (
	"strings"
	"testing"
)

func TestOnlyUploadsRequestEncryption(t *testing.T) {
	const header = "X-Amz-Server-Side-Encryption"
	setVariables(t)
	for _, c := range []Config{{}, {Encryption: "AES256"}, {Encryption: "aws:kms"}, {Encryption: "aws:kms", KMSKey: "alias/history"}} {
		c.URL, c.Endpoint = "s3://history/p", "http://store.invalid"
		s := &script{replies: []reply{okay("x")}}
		store, err := c.open(s.transport())
		equal(t, "error", err, nil)
		expectError(t, "upload", store.Put(t.Context(), "key", nil), "")
		_, err = store.Get(t.Context(), "key", 0, 1)
		expectError(t, "download", err, "")
		equal(t, "algorithm", s.requests[0].Header.Get(header), c.Encryption)
		equal(t, "key", s.requests[0].Header.Get(header+"-Aws-Kms-Key-Id"), c.KMSKey)
		equal(t, "algorithm of the download", s.requests[1].Header.Get(header), "")
	}
}

func TestLongDenialKeepsItsCause(t *testing.T) {
	for cause, remedy := range map[string]string{
		"with an explicit deny in a resource-based policy":                       "set --tier-encryption",
		"because no identity-based policy allows the kms:GenerateDataKey action": "check --tier-kms-key",
		"because no identity-based policy allows the s3:PutObject action":        "allow them s3:ListBucket",
	} {
		body := "<Error><Code>AccessDenied</Code><Message>User: the-id " + strings.Repeat("x", 5000) + " " + cause + "</Message></Error>"
		withScript(t, []reply{{status: 403, body: body}}, func(t *testing.T, store *Store, _ *script) {
			err := store.Put(t.Context(), "key", nil)
			for _, want := range []string{"User: ... x", "x ... x", cause, remedy} {
				expectError(t, "upload", err, want)
			}
		})
	}
}
