package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"trine/internal/cli/term"
	"trine/internal/service/tier"
	"trine/internal/service/tier/s3"
)

// tierRateMin keeps a paced upload far below the age at which the core rejects its object.
const tierRateMin = 1e6

// tierConfig is the table [tier] of the configuration file.
type tierConfig struct {
	URL                 string `toml:"url"`
	Endpoint            string `toml:"endpoint"`
	Addressing          string `toml:"addressing"`
	CredentialsFile     string `toml:"credentials-file"`
	InstanceCredentials bool   `toml:"instance-credentials"`
	Encryption          string `toml:"encryption"`
	KMSKey              string `toml:"kms-key"`
	UploadInterval      string `toml:"upload-interval"`
	UploadRate          string `toml:"upload-rate"`

	fast bool // for tests and drills
	all  bool // for tests
}

func defaultTierConfig() tierConfig { return tierConfig{UploadInterval: "1h"} }

func (t *tierConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&t.URL, "tier-url", t.URL, "bucket for tiered storage, as s3://BUCKET/PREFIX; use the same on every node (default: disabled)")
	f.StringVar(&t.Endpoint, "tier-endpoint", t.Endpoint,
		"URL of an S3-compatible server (default: $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL, or Amazon S3 in $AWS_REGION)")
	f.StringVar(&t.Addressing, "tier-addressing", t.Addressing,
		"addressing style of the bucket: path or virtual (default: virtual for Amazon, Google and Alibaba, otherwise path)")
	f.StringVar(&t.CredentialsFile, "tier-credentials-file", t.CredentialsFile, "file with the bucket's keys, in AWS's shared credentials "+
		"format; changes apply without a restart (default: use $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY)")
	f.BoolVar(&t.InstanceCredentials, "tier-instance-credentials", t.InstanceCredentials,
		"use the IAM role of the EC2 instance, ECS task or Kubernetes service account for the bucket, instead of keys")
	f.StringVar(&t.Encryption, "tier-encryption", t.Encryption,
		"server-side encryption of uploads: AES256 or aws:kms (default: the bucket's)")
	f.StringVar(&t.KMSKey, "tier-kms-key", t.KMSKey, "key ID or ARN for --tier-encryption aws:kms (default: the AWS managed key)")
	f.StringVar(&t.UploadInterval, "tier-upload-interval", t.UploadInterval,
		"maximum time that messages wait for a full object before they are uploaded")
	f.StringVar(&t.UploadRate, "tier-upload-rate", t.UploadRate,
		"bytes per second that this node may upload to the bucket, such as 50MB; at least 1MB (default: unlimited)")
	f.BoolVar(&t.fast, "unsafe-tier-fast", t.fast, "look for uploads every 100 ms, and delete expired objects after 2 s")
	_ = f.MarkHidden("unsafe-tier-fast") // defined above
	f.BoolVar(&t.all, "unsafe-tier-all", t.all, "use tiered storage for all topics and streams, with a local retention of 1 s")
	_ = f.MarkHidden("unsafe-tier-all") // defined above
}

// args returns the flags for the settings that differ from their defaults.
func (t *tierConfig) args() (args []string) {
	f, values := pflag.NewFlagSet("", pflag.ContinueOnError), defaultTierConfig()
	values.flags(f)
	values = *t
	f.VisitAll(func(flag *pflag.Flag) {
		if value := flag.Value.String(); value != flag.DefValue {
			args = append(args, "--"+flag.Name+"="+value)
		}
	})
	return args
}

func (t *tierConfig) bucket() s3.Config {
	return s3.Config{URL: t.URL, Endpoint: t.Endpoint, Addressing: t.Addressing, CredentialsFile: t.CredentialsFile,
		InstanceCredentials: t.InstanceCredentials, Encryption: t.Encryption, KMSKey: t.KMSKey}
}

// options validates the settings, and returns the service's options without a store.
func (t *tierConfig) options() (opt tier.Options, err error) {
	if t.URL == "" {
		if t.bucket() != (s3.Config{}) {
			err = errors.New("--tier-endpoint, --tier-addressing, --tier-credentials-file, --tier-instance-credentials, " +
				"--tier-encryption and --tier-kms-key require --tier-url")
		}
	} else {
		err = t.bucket().Check()
	}
	if err != nil {
		return opt, err
	}
	if opt.UploadInterval, err = term.ParseDuration(t.UploadInterval); err != nil || opt.UploadInterval <= 0 {
		return opt, fmt.Errorf("invalid --tier-upload-interval %q (use a positive duration such as 10m or 1h)", t.UploadInterval)
	}
	if t.UploadRate != "" {
		if opt.UploadRate, err = term.ParseSize(t.UploadRate); err != nil || opt.UploadRate < tierRateMin {
			return opt, fmt.Errorf("invalid --tier-upload-rate %q (use a size of at least 1MB, such as 50MB)", t.UploadRate)
		}
	}
	if t.URL == "" && (opt.UploadRate != 0 || opt.UploadInterval != tier.DefaultUploadInterval) {
		return opt, errors.New("--tier-upload-interval and --tier-upload-rate require --tier-url")
	}
	if t.all {
		opt.Force = tierable
	}
	if t.fast {
		opt.PollInterval, opt.DeleteDelay = 100*time.Millisecond, 2*time.Second
	}
	return opt, nil
}

// usesBucket reports whether this process has tiered storage. Witnesses and NameServers need no credentials.
func (c *config) usesBucket() bool { return c.Tier.URL != "" && c.uses("tier.url") }

// tierOptions returns the service's options with the store. It reads the credentials, but does not contact the bucket.
func (c *config) tierOptions() (tier.Options, error) {
	opt, err := c.Tier.options()
	if err != nil || !c.usesBucket() {
		return opt, err
	}
	store, err := s3.Open(c.Tier.bucket())
	if err == nil {
		opt.Store = store
	}
	return opt, err
}

// hideSecrets replaces invalid URLs that must not be printed.
func (t *tierConfig) hideSecrets() {
	for _, value := range []*string{&t.URL, &t.Endpoint} {
		if s3.MayContainSecret(*value) {
			*value = "..."
		}
	}
}
