package s3

import (
	"errors"
	"fmt"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// encryption returns the server-side encryption that uploads request, or nil for the bucket's default.
func (c Config) encryption() (encrypt.ServerSide, error) {
	switch {
	case c.Encryption == "aws:kms":
		return encrypt.NewSSEKMS(c.KMSKey, nil)
	case c.KMSKey != "":
		return nil, errors.New("--tier-kms-key requires --tier-encryption aws:kms")
	case c.Encryption == "AES256":
		return encrypt.NewSSE(), nil
	case c.Encryption != "":
		return nil, fmt.Errorf("invalid --tier-encryption %q (use AES256 or aws:kms)", c.Encryption)
	}
	return nil, nil
}
