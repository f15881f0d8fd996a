package sasl

import (
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf16"
)

// attribute is one TYPE=VALUE of a distinguished name.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name. Package asn1 requires the suffix.
type attributeSET []attribute

// attributeKeywords are the types that RFC 2253 names. Java writes all others as numbers.
var attributeKeywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// javaSubject formats a DER-encoded name as X500Principal.getName does, which is the form that mapping rules are
// written for. Package pkix differs in the keywords that it knows, such as DC, and in the characters that it escapes.
func javaSubject(der []byte) (subject string, ok bool) {
	var sets []attributeSET
	if rest, err := asn1.Unmarshal(der, &sets); err != nil || len(rest) > 0 {
		return "", false
	}
	var names []string
	for _, set := range slices.Backward(sets) {
		var attributes []string
		for _, a := range set {
			attributes = append(attributes, a.String())
		}
		names = append(names, strings.Join(attributes, "+"))
	}
	return strings.Join(names, ","), true
}

func (a attribute) String() string {
	keyword, known := attributeKeywords[a.Type.String()]
	if !known {
		keyword = a.Type.String()
	}
	if text, isText := decodeText(a.Value); known && isText {
		return keyword + "=" + escapeValue(text)
	}
	return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
}

// decodeText returns the content of an ASN.1 string.
func decodeText(v asn1.RawValue) (text string, ok bool) {
	if v.Class != asn1.ClassUniversal {
		return "", false
	}
	switch v.Tag {
	case asn1.TagPrintableString, asn1.TagUTF8String, asn1.TagIA5String, asn1.TagGeneralString:
		return string(v.Bytes), true
	case asn1.TagT61String: // Latin-1 in practice
		runes := make([]rune, len(v.Bytes))
		for i, b := range v.Bytes {
			runes[i] = rune(b)
		}
		return string(runes), true
	case asn1.TagBMPString:
		units := make([]uint16, len(v.Bytes)/2)
		for i := range units {
			units[i] = binary.BigEndian.Uint16(v.Bytes[2*i:])
		}
		return string(utf16.Decode(units)), true
	}
	return "", false
}

// escapeValue escapes the separators of a distinguished name, and spaces at both ends.
func escapeValue(text string) string {
	first, last := len(text)-len(strings.TrimLeft(text, " ")), len(strings.TrimRight(text, " "))
	var b strings.Builder
	for i, r := range text {
		if r == 0 {
			b.WriteString(`\00`)
			continue
		}
		if i < first || i >= last || strings.ContainsRune(`,=+<>#;"\`, r) {
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}
