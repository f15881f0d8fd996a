package configimport

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"trine/internal/service/tier/s3"
)

// aiven is the prefix of the storage settings of Aiven's plugin, the usual S3 backend for Kafka.
const aiven = "rsm.config.storage."

// kafkaTier converts the settings of tiered storage. It never copies keys.
func (c *converter) kafkaTier() {
	const enable = "remote.log.storage.system.enable"
	if c.choice(enable, "true", "false") != "true" {
		c.skipAll(`(rsm|rlmm)\.config\..*|remote\.log\.(manager|reader|index|metadata|storage\.manager)\..*`, "tiered storage is not enabled")
		return
	}
	bucket := c.take(aiven + "s3.bucket.name")
	if bucket == nil {
		c.byKey[enable].fail("only the S3 settings of Aiven's plugin can be converted; set tier.url to an S3 bucket").Instead = "tier.url"
		return
	}
	url := strings.TrimSuffix("s3://"+bucket.value+"/"+strings.Trim(c.use("rsm.config.key.prefix"), "/"), "/")
	if (s3.Config{URL: url, Endpoint: "https://s3.amazonaws.com"}).Check() != nil {
		bucket.fail("the bucket's name or rsm.config.key.prefix is not valid in Trine; set tier.url").Instead = "tier.url"
		return
	}
	c.setString(bucket, "tier.url", url)
	c.byKey[enable].note(Imported, "Trine writes to its own directory in the bucket, and neither reads nor deletes Kafka's objects")
	c.kafkaTierEndpoint(url)
	c.kafkaTierRate()
	const pathStyle = aiven + "s3.path.style.access.enabled"
	if style := map[string]string{"true": "path", "false": "virtual"}[c.choice(pathStyle, "true", "false")]; style != "" {
		c.setString(c.byKey[pathStyle], "tier.addressing", style)
	}
	provider := c.take(aiven + "aws.credentials.provider.class")
	if provider != nil && whole(`.*\.(InstanceProfile|WebIdentityTokenFile|Container)CredentialsProvider`).MatchString(provider.value) {
		c.set(provider, "tier.instance-credentials", "true")
	} else {
		bucket.warn("the bucket's credentials are not imported; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"tier.credentials-file or tier.instance-credentials")
		if provider != nil {
			provider.note(Skipped, "credentials are not imported")
		}
	}
}

func (c *converter) kafkaTierEndpoint(url string) {
	endpoint, region := c.take(aiven+"s3.endpoint.url"), c.take(aiven+"s3.region")
	set := func(l *Line, value string) {
		if (s3.Config{URL: url, Endpoint: value}).Check() != nil {
			l.fail("invalid value; set tier.endpoint to https://HOST[:PORT], without credentials or a path").Instead = "tier.endpoint"
		} else {
			c.setString(l, "tier.endpoint", value)
		}
	}
	if endpoint != nil {
		set(endpoint, endpoint.value)
	}
	switch {
	case region == nil:
	case endpoint == nil && strings.HasPrefix(region.value, "cn-"):
		set(region, "https://s3."+region.value+".amazonaws.com.cn")
	case endpoint == nil:
		set(region, "https://s3."+region.value+".amazonaws.com")
	case region.value == "us-east-1":
		region.note(Skipped, sameBehavior)
	default:
		region.warn("set the environment variable AWS_REGION to this value")
	}
}

// kafkaTierRate converts the lower of Kafka's and the plugin's limits.
func (c *converter) kafkaTierRate() {
	var lowest *Line
	rate := int64(math.MaxInt64) // Kafka's default
	for _, l := range c.takeAll(`remote\.log\.manager\.copy\.max\.bytes\.per\.second|rsm\.config\.upload\.rate\.limit\.bytes\.per\.second`) {
		if n, err := strconv.ParseInt(l.value, 10, 64); err != nil || n < 1e6 {
			l.fail("invalid value: expected an integer of at least 1000000").Instead = "tier.upload-rate"
		} else if n < rate {
			lowest, rate = l, n
		}
	}
	if lowest != nil {
		c.setString(lowest, "tier.upload-rate", fmt.Sprint(rate))
	}
}

var kafkaTierRules = []rule{
	{`rsm\.config\.encryption\.enabled`, "false", Skipped, sameBehavior},
	{`rsm\.config\.encryption\..*`, "", Unresolved, "Trine does not encrypt objects itself; enable the bucket's default encryption"},
	{`rsm\.config\.storage\.aws\.certificate\.check\.enabled`, "false", Warning,
		"Trine always verifies the server's certificate; set AWS_CA_BUNDLE to trust a private CA"},
	{`rsm\.config\.storage\.aws\.(access\.key|secret|session|credentials)\..*`, "", Skipped, "credentials are not imported"},
	{`rsm\.config\.storage\.s3\.storage\.class`, "STANDARD", Skipped, sameBehavior},
	{`rsm\.config\.storage\.s3\.storage\.class`, "", Warning, "Trine uses the server's default storage class"},
	{`remote\.log\.manager\.fetch\.max\.bytes\.per\.second`, "", Warning, "Trine does not limit the rate of remote reads"},
	{`(rsm|rlmm)\.config\..*|remote\.(log\.(manager|reader|index|metadata|storage\.manager)|fetch|list\.offsets)\..*`, "", Skipped,
		"Trine has built-in tiered storage and needs no plugin"},
}
