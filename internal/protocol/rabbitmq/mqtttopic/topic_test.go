package mqtttopic

import (
	"regexp"
	"strings"
	"testing"
)

func TestValidTopicsAndFilters(t *testing.T) {
	check := func(topic, filter bool, texts ...string) {
		for _, s := range texts {
			if ValidTopic(s) != topic || ValidFilter(s) != filter {
				t.Errorf("%.20q: valid topic %t, valid filter %t; want %t, %t", s, ValidTopic(s), ValidFilter(s), topic, filter)
			}
		}
	}
	check(true, true, "a", "/", "a//b", " ", "$SYS/a", "$share", "$share/g/a", "$share/g//", "a.*", strings.Repeat("x", MaxStringSize))
	check(false, true, "#", "+", "/#", "+/+/#", "a/+/b", "$share/g/#")
	check(true, false, "$share/", "$share/g", "$share/g/", "$share//a")
	check(false, false, "", "a#", "#/", "#/a", "a+", "+a", "++", "a\x00", "\xff", "$share/+/a", "$share/g#/a", strings.Repeat("x", MaxStringSize+1))
}

func TestSplitShared(t *testing.T) {
	if group, rest, shared := SplitShared("$share/g/a/#"); group != "g" || rest != "a/#" || !shared {
		t.Errorf("got %q, %q, %t", group, rest, shared)
	}
	if group, rest, shared := SplitShared("$shared/g/a"); group != "" || rest != "$shared/g/a" || shared {
		t.Errorf("got %q, %q, %t", group, rest, shared)
	}
}

// matcher is an independent implementation of Match.
func matcher(filter string) func(topic string) bool {
	pattern := strings.NewReplacer(`\+`, `[^/]*`, `/#`, `(/.*)?`, `#`, `.*`).Replace(regexp.QuoteMeta(filter))
	re := regexp.MustCompile(`(?s)^` + pattern + `$`)
	return func(topic string) bool {
		return re.MatchString(topic) && !(topic[0] == '$' && (filter[0] == '+' || filter[0] == '#'))
	}
}

func TestMatchAgreesWithRegexpOnAllShortTexts(t *testing.T) {
	texts := []string{""}
	for i := 0; len(texts[i]) < 5; i++ {
		for _, c := range "a$/+#" {
			texts = append(texts, texts[i]+string(c))
		}
	}
	for _, filter := range texts {
		if !ValidFilter(filter) {
			continue
		}
		want := matcher(filter)
		for _, topic := range texts {
			if ValidTopic(topic) && Match(filter, topic) != want(topic) {
				t.Fatalf("Match(%q, %q) is %t", filter, topic, !want(topic))
			}
		}
	}
}

func FuzzMatch(f *testing.F) {
	f.Add("a/+/#", "a/b")
	f.Add("+/b", "$a/b")
	f.Fuzz(func(t *testing.T, filter, topic string) {
		if got := Match(filter, topic); ValidFilter(filter) && ValidTopic(topic) && got != matcher(filter)(topic) {
			t.Fatalf("Match(%q, %q) is %t", filter, topic, got)
		}
	})
}
