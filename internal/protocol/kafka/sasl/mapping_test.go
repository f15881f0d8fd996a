package sasl

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func verifiedSubject(der []byte) *tls.ConnectionState {
	return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{RawSubject: der}}}}
}

// testdata/RecordMapping.java records the expected results.
func TestMappingAgreesWithKafka(t *testing.T) {
	var subjects [][]byte
	for line := range strings.Lines(string(authtest.Must(os.ReadFile("testdata/mapping.txt")))) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if fields[0] == "subject" {
			subjects = append(subjects, authtest.Must(hex.DecodeString(fields[1])))
			continue
		}
		mapping, err := ParseMapping(fields[1])
		if (err != nil) != (fields[0] == "invalid") {
			t.Errorf("%s %#q: got error %v", fields[0], fields[1], err)
			continue
		}
		for i, want := range fields[2:] {
			got, err := certificateUser(verifiedSubject(subjects[i]), mapping)
			if err != nil {
				got = "(none)"
			}
			if got != want && (want != "" || err == nil) { // Trine refuses an empty name
				t.Errorf("%#q, subject %d: got %#q, want %#q", fields[1], i+1, got, want)
			}
		}
	}
}

// These are not in the recording, because Java 17 decodes both as UTF-8, and so replaces their letters.
func TestLegacyStringTypesAreDecoded(t *testing.T) {
	for tag, content := range map[int]string{asn1.TagBMPString: "\x00\xe4\x00b", asn1.TagT61String: "\xe4b"} {
		text, _ := decodeText(asn1.RawValue{Tag: tag, Bytes: []byte(content)})
		authtest.Equal(t, "text", text, "äb")
	}
}

func TestRulesThatCannotWorkAsInKafkaAreRejected(t *testing.T) {
	for rules, want := range map[string]string{
		" , ":                        "at least one rule is required",
		`DEFAULT,RULE:CN=(?!x).*/a/`: "rule 2: error parsing regexp",
		`RULE:(a)\1/a/`:              "RE2 syntax",
		`RULE:a)(b/a/`:               "RE2 syntax",
		`RULE:[a-z&&[^b]]+/a/`:       "not supported",
		`RULE:[,]x[a[0-9]]/a/`:       "not supported",
		`RULE:(?iU)(\w+)/$1/`:        "not supported",
		`RULE:.*/$1/`:                "has no group $1",
		`RULE:(.*)/${name}/`:         "has no group ${name}",
		`RULE:(.*)/a$/`:              "must be followed by a group",
	} {
		authtest.Error(t, rules, authtest.ErrorOf(ParseMapping(rules)), want)
	}
	authtest.Must(ParseMapping(`RULE:[a-z]\[[\[&]+&&[^]]/a/`))
}

func TestCertificateWithoutANameMustLogInWithSASL(t *testing.T) {
	g, _ := openGate(t, auth.Options{})
	mapping := authtest.Must(ParseMapping(`RULE:(?s)^CN=app-(.*)$/$1/`))
	for commonName, want := range map[string]string{"other": "no rule", "app-": "empty name", "app-a\nb": "line break"} {
		info := local // anonymous clients are admitted from there
		info.TLS = verifiedSubject(authtest.Must(asn1.Marshal(pkix.Name{CommonName: commonName}.ToRDNSequence())))
		c := connect(t, g, 0)
		c.Session = NewSession(g, info, 0, mapping)
		if why := c.Untimely(kmsg.Produce, c.now); c.Admitted() || !strings.Contains(why, want) {
			t.Errorf("%q: admitted: %v, refusal: %q, want %q", commonName, c.Admitted(), why, want)
		}
		authtest.Must(c.logIn(plain, annPlain))
		authtest.Equal(t, "refusal after a login", c.Untimely(kmsg.Produce, c.now), "")
	}
}
