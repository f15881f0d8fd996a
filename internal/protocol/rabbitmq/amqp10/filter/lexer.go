package filter

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The limits of an SQL filter. They also bound the depth of its tree.
const (
	maxSQLCharacters = 4096
	maxSQLTokens     = 200
)

type tokenKind uint8

const (
	tokenEnd       tokenKind = iota
	tokenKeyword             // also operators and punctuation
	tokenString              // text is the content
	tokenLiteral             // any other literal
	tokenName                // an application property
	tokenQualified           // section.name
)

type token struct {
	kind  tokenKind
	text  string
	value value
}

var (
	keywords = strings.Fields("AND OR NOT LIKE IN IS NULL ESCAPE UTC")

	// reservedWords cannot be used as names without brackets, in any case.
	reservedWords = append(strings.Fields("TRUE FALSE EXISTS NAN INF LOWER UPPER LEFT RIGHT SUBSTRING DATE"),
		keywords...)
)

// lexemes lists the forms of tokens. The first one that matches applies.
var lexemes = []struct {
	form *regexp.Regexp
	scan func(string) (token, error)
}{
	{regexp.MustCompile(`^(?:<>|!=|<=|>=|[-+*/%(),=<>])`), scanOperator},
	{regexp.MustCompile(`^0x(?:[0-9A-F]{2})+`), scanBinary},
	{regexp.MustCompile(`^\d+(?:\.\d+(?:E[-+]?\d+)?)?`), scanNumber},
	{regexp.MustCompile(`^(?:'(?:[^']|'')*'|"(?:[^"]|"")*")`), scanString},
	{regexp.MustCompile(`^\[(?:[^][]|\[\[|\]\])*\]`), scanBracketedName},
	{regexp.MustCompile(`^[a-zA-Z][a-zA-Z_-]*\.[a-zA-Z]\w*`), scanQualifiedName},
	{regexp.MustCompile(`^[a-zA-Z]\w*`), scanWord},
}

// tokenize splits an SQL expression into tokens, the last of which is tokenEnd.
func tokenize(sql string) ([]token, error) {
	if len(sql) > maxSQLCharacters*utf8.UTFMax || utf8.RuneCountInString(sql) > maxSQLCharacters {
		return nil, fmt.Errorf("expression is longer than %d characters", maxSQLCharacters)
	}
	if !utf8.ValidString(sql) {
		return nil, errors.New("expression is not valid UTF-8")
	}
	var tokens []token
	for {
		if sql = strings.TrimLeft(sql, " \t\f\n\r"); sql == "" {
			return append(tokens, token{kind: tokenEnd}), nil
		}
		if len(tokens) == maxSQLTokens {
			return nil, fmt.Errorf("expression has more than %d tokens", maxSQLTokens)
		}
		t, size, err := nextToken(sql)
		if err != nil {
			return nil, err
		}
		tokens, sql = append(tokens, t), sql[size:]
	}
}

func nextToken(sql string) (t token, size int, err error) {
	for _, lexeme := range lexemes {
		if s := lexeme.form.FindString(sql); s != "" {
			t, err = lexeme.scan(s)
			return t, len(s), err
		}
	}
	return t, 0, fmt.Errorf("syntax error at %.20q", sql)
}

func scanOperator(s string) (token, error)      { return token{kind: tokenKeyword, text: s}, nil }
func scanQualifiedName(s string) (token, error) { return token{kind: tokenQualified, text: s}, nil }

func scanBinary(s string) (token, error) {
	b, err := hex.DecodeString(s[len("0x"):])
	return token{tokenLiteral, s, text(b)}, err
}

func scanNumber(s string) (token, error) {
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		return token{tokenLiteral, s, integer(false, n)}, nil
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return token{}, fmt.Errorf("number %.20s is out of range", s)
	}
	return token{tokenLiteral, s, float(f)}, nil
}

func scanString(s string) (token, error) {
	quote := s[:1]
	s = strings.ReplaceAll(s[1:len(s)-1], quote+quote, quote)
	return token{tokenString, s, text([]byte(s))}, nil
}

func scanBracketedName(s string) (token, error) {
	if strings.ContainsFunc(s, isControl) {
		return token{}, fmt.Errorf("control character in name %.20q", s)
	}
	s = strings.ReplaceAll(strings.ReplaceAll(s[1:len(s)-1], "[[", "["), "]]", "]")
	return token{kind: tokenName, text: s}, nil
}

func scanWord(s string) (token, error) {
	switch {
	case s == "TRUE" || s == "FALSE":
		return token{tokenLiteral, s, boolean(s == "TRUE")}, nil
	case slices.Contains(keywords, s):
		return token{kind: tokenKeyword, text: s}, nil
	case slices.Contains(reservedWords, strings.ToUpper(s)):
		return token{}, fmt.Errorf("%q is a reserved word (write keywords in upper case, and this name as [%s])", s, s)
	}
	return token{kind: tokenName, text: s}, nil
}
