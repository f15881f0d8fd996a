package configimport

import (
	"strings"
	"testing"
)

func TestKafkaTieredStorageIsConverted(t *testing.T) {
	const enabled = "remote.log.storage.system.enable=true\nrsm.config.storage.s3.bucket.name=history\n"
	for _, c := range [][]string{ // text, unresolved settings, lines of the output
		{enabled + "rsm.config.key.prefix=kafka/prod/\nrsm.config.storage.s3.region=eu-west-1\nrsm.config.chunk.size=4194304\n" +
			"remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager\n" +
			"rlmm.config.remote.log.metadata.topic.replication.factor=3\nrsm.config.fetch.chunk.cache.retention.ms=1\n" +
			"rsm.config.storage.aws.access.key.id=s3cret\nrsm.config.storage.aws.secret.access.key=${env:s3cret}", "",
			`tier.url = "s3://history/kafka/prod"`, `tier.endpoint = "https://s3.eu-west-1.amazonaws.com"`,
			"#   the bucket's credentials are not imported", "!tier.instance"},
		{enabled + "rsm.config.storage.s3.endpoint.url=http://s3:9000\nrsm.config.storage.s3.region=home", "",
			`tier.url = "s3://history"`, `tier.endpoint = "http://s3:9000"`, "#   set the environment variable AWS_REGION"},
		{enabled + "rsm.config.storage.aws.credentials.provider.class=software.amazon.awssdk.auth.credentials.InstanceProfileCredentialsProvider",
			"", "tier.instance-credentials = true"},
		{enabled + "remote.log.manager.copy.max.bytes.per.second=9000000\nrsm.config.upload.rate.limit.bytes.per.second=2000000", "",
			`tier.upload-rate = "2000000"`},
		{enabled + "remote.log.manager.copy.max.bytes.per.second=9223372036854775807", "", "!tier.upload-rate"},
		{enabled + "rsm.config.storage.s3.endpoint.url=https://id:s3cret@s3", "rsm.config.storage.s3.endpoint.url", "!tier.endpoint"},
		{enabled + "rsm.config.storage.s3.path.style.access.enabled=false", "", `tier.addressing = "virtual"`},
		{enabled + "rsm.config.key.prefix=../other", "rsm.config.storage.s3.bucket.name", "!tier.url"},
		{enabled + "rsm.config.encryption.enabled=true", "rsm.config.encryption.enabled"},
		{"remote.log.storage.system.enable=true\nrsm.config.storage.azure.account.key=s3cret", "remote.log.storage.system.enable"},
		{"remote.log.storage.system.enable=false\nrsm.config.storage.s3.bucket.name=history", "", "!tier."},
	} {
		r, err := importFiles(t, Options{}, kafkaFile, c[0])
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c[0], r, c[1], c[2:]...)
		if out := string(r.TOML(kafkaFile)); strings.Contains(out, "s3cret") {
			t.Errorf("the output has a secret:\n%s", out)
		}
	}
}
