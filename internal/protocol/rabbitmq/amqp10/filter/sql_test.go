package filter

import (
	"math"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"trine/internal/protocol/rabbitmq/encoding"
)

const testNow = 1_000_000

func encode(t testing.TB, values ...any) (b []byte) {
	t.Helper()
	for _, v := range values {
		var err error
		if b, err = encoding.AppendAny(b, v); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// match treats data that is not a message as one without properties, and a nil filter as true.
func match(e *Expression, message []byte) bool {
	var sections encoding.Sections
	if sections.Split(message) != nil {
		sections = encoding.Sections{}
	}
	return e == nil || e.MatchSections(&sections, testNow)
}

func described(d encoding.Descriptor, v any) encoding.Described {
	return encoding.Described{Descriptor: uint64(d), Value: v}
}

func sampleMessage(t testing.TB) []byte {
	return encode(t,
		described(encoding.SectionHeader, []any{true, uint8(7)}),
		described(encoding.SectionProperties, []any{uint64(math.MaxUint64), []byte("guest"), "/queues/q", "order.new",
			nil, encoding.UUID{15: 0xab}, encoding.Symbol("text/plain"), nil, nil, encoding.Timestamp(999_000), "&g",
			uint32(3)}),
		described(encoding.SectionApplicationProperties, map[string]any{"n": int16(10), "neg": int8(-3),
			"f": float32(1.5), "s": "größe_1%", "yes": true, "no": false, "nothing": nil, "bin": []byte{0xff, 1},
			"a [b]": "it's", "nan": math.NaN()}),
		described(encoding.SectionData, []byte("body")))
}

func TestSQLHasThreeValuedResults(t *testing.T) {
	message := sampleMessage(t)
	matches := func(sql string) bool {
		e, err := compileSQL(sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		return match(e, message)
	}
	for want, expressions := range map[string][]string{
		"true": {"yes", "NOT no", "n = 10", "a.n = 10.0", "application_properties.n >= 10", "n <> 9", "n != 's'",
			"f = 1.5", "f * 2 = 3", "n / 4 = 2.5", "n % 3 = 1", "neg % 2 = -1", "neg < -2", "-neg = +3", "neg < n",
			"1 + 2 * 3 = 7", "10 - 4 - 3 = 3", "neg + n = 7", "neg - n = -13", "neg * neg = 9", "1.5E3 = 1500",
			"p.message_id = 18446744073709551615", "p.message_id - 1 < p.message_id", "p.message_id * 2 > 3.0E19",
			"p.message_id + p.message_id > 3.0E19", "h.priority = 7", "header.priority <= 7",
			"properties.user_id = 'guest'", `p.content_type = "text/plain"`, "p.creation_time = UTC() - 1000",
			"p.correlation_id = 0x000000000000000000000000000000AB", "bin = 0xFF01", "'b' > 'a'",
			"[a [[b]]] = 'it''s'", "missing IS NULL", "nothing IS NULL", "p.reply_to IS NULL", "n IS NOT NULL",
			"n IN (1, 5 + 5)", "n NOT IN ('10', missing)", "s LIKE 'gr__e%'", "s LIKE '%!_1!%' ESCAPE '!'",
			"s LIKE '%ö_e%1_'", "s NOT LIKE 'gr'", "missing OR yes", "yes OR yes AND no", "NOT n = 9", "yes = TRUE"},
		"false": {"no", "n = '10'", "n > 'a'", "n <= 'a'", "yes > no", "missing AND no", "NOT no AND no",
			"(yes OR yes) AND no", "n IN (1, 2)", "s LIKE 'G%'", "s LIKE '%1%1%'", "'ab' LIKE 'ab%b'", "yes = 1"},
		"unknown": {"missing", "n", "missing = 1", "1 <> missing", "n / 0 = 1", "n % 0 = 1", "f % 2 = 1", "s + 1 = 1",
			"-s = 1", "+s = s", "missing AND yes", "missing OR no", "n AND yes", "missing IN (1)", "n LIKE '1%'",
			"bin LIKE '__'", "[nan] = [nan]", "1.0E308 * 10 > 0"},
	} {
		for _, sql := range expressions {
			got := "unknown"
			if matches(sql) {
				got = "true"
			} else if matches("NOT (" + sql + ")") {
				got = "false"
			}
			if got != want {
				t.Errorf("%s is %s, want %s", sql, got, want)
			}
		}
	}
}

func TestInvalidSQLIsExplained(t *testing.T) {
	for sql, want := range map[string]string{
		"":                       "expected a name or a value",
		"a and b":                "reserved word",
		"date = 1":               "reserved word",
		"a BETWEEN 1 AND 2":      `found "BETWEEN"`,
		"a = 1 = 1":              "expected an operator",
		"a = NULL":               "expected a name or a value",
		"(a) IS NULL":            "expected an operator",
		"a NOT 1":                "expected LIKE or IN",
		"a IN ()":                "expected a name or a value",
		"(a":                     "expected )",
		"--a":                    "expected a name or a value",
		"a = 'b":                 "syntax error",
		"a = 1.0E999":            "out of range",
		"h.ttl = 1":              "unsupported field",
		"p.color = 1":            "unsupported field",
		"[a\tb] = 1":             "control character",
		"a LIKE b":               "expected a string",
		"a LIKE 'b\n'":           "control character",
		"a LIKE 'b!' ESCAPE '!'": "ends with its escape",
		"a LIKE 'b' ESCAPE '!!'": "one character",
		"a = '\xff'":             "UTF-8",
	} {
		if _, err := compileSQL(sql); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", sql, err, want)
		}
	}
}

func TestSQLLimitsAreExact(t *testing.T) {
	for limit, build := range map[int]func(n int) string{
		maxSQLCharacters:   func(n int) string { return "'" + strings.Repeat("é", n-2) + "'" },
		maxSQLTokens:       func(n int) string { return strings.Repeat("NOT ", n-1) + "a" },
		maxWildcardSegment: func(n int) string { return "a LIKE '%" + strings.Repeat("_", n) + "%'" },
	} {
		_, within := compileSQL(build(limit))
		if _, beyond := compileSQL(build(limit + 1)); within != nil || beyond == nil {
			t.Errorf("limit %d: got %v at the limit and %v beyond it", limit, within, beyond)
		}
	}
}

// A matcher that backtracks would not finish this test.
func TestLikeDoesNotBacktrack(t *testing.T) {
	subject := []byte(strings.Repeat("a", 1<<20))
	for _, source := range []string{strings.Repeat("%a_", 1000) + "%b%", "%" + strings.Repeat("a_", 31) + "ab%"} {
		p, err := compilePattern(source, noEscape)
		if err != nil || !p.match(subject).is(false) || !p.match(append(subject, 'b')).is(true) {
			t.Errorf("%.20q: wrong result or error %v", source, err)
		}
	}
}

func TestMatchDoesNotAllocate(t *testing.T) {
	message := sampleMessage(t)
	e, err := compileSQL("p.subject LIKE '%r_er%' AND n + 1 IN (11) AND h.priority > 4")
	if err != nil || !match(e, message) {
		t.Fatalf("no match: %v", err)
	}
	if n := testing.AllocsPerRun(10, func() { match(e, message) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzSQL(f *testing.F) {
	f.Add("NOT (n + 1) * -f % 2 IN (0xAB, UTC()) OR [a b] IS NOT NULL AND p.to LIKE '%!_a_%' ESCAPE '!'", sampleMessage(f))
	f.Fuzz(func(t *testing.T, sql string, message []byte) {
		e, err := compileSQL(sql)
		if err != nil {
			return
		}
		matches := match(e, message)
		if negated, err := compileSQL("NOT (" + sql + ")"); err == nil && matches && match(negated, message) {
			t.Error("the expression and its negation both match")
		}
	})
}

func FuzzLikeAgreesWithRegexp(f *testing.F) {
	f.Add("a%_b_%%é%_", "axxbbyé!")
	f.Add("%a_a%a", "aaba")
	f.Fuzz(func(t *testing.T, source, subject string) {
		p, err := compilePattern(source, noEscape)
		if err != nil || !utf8.ValidString(source) || !utf8.ValidString(subject) {
			return
		}
		translated := strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(source))
		if want := regexp.MustCompile("(?s)^" + translated + "$").MatchString(subject); !p.match([]byte(subject)).is(want) {
			t.Errorf("%q LIKE %q is not %t", subject, source, want)
		}
	})
}
