package cmdenv

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v4"

	"tidemark/internal/core/phrase"
)

// Print writes value as JSON or YAML, or the table that show makes of it.
func (t Target) Print(w io.Writer, value any, show func() Table) error {
	switch t.Output {
	case "json":
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(value)
	case "yaml":
		return printYAML(w, value)
	default:
		return show().Write(w, t.Output == "wide")
	}
}

// printYAML prints through JSON, so that both formats have the same names.
func printYAML(w io.Writer, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	tokens := json.NewDecoder(bytes.NewReader(b))
	tokens.UseNumber()
	node, err := nextNode(tokens)
	if err != nil {
		return err
	}
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	defer enc.Close()
	return enc.Encode(node)
}

// nextNode converts a JSON value. The YAML parser cannot do that, because it rejects some strings and alters others.
func nextNode(tokens *json.Decoder) (*yaml.Node, error) {
	token, err := tokens.Token()
	if err != nil {
		return nil, err
	}
	node := &yaml.Node{Kind: yaml.SequenceNode}
	switch token := token.(type) {
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: "null"}, nil
	case bool, json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(token)}, nil
	case string:
		return textNode(token), nil
	case json.Delim:
		if token == '{' {
			node.Kind = yaml.MappingNode
		}
	}
	for tokens.More() {
		child, err := nextNode(tokens)
		if err != nil {
			return nil, err
		}
		node.Content = append(node.Content, child)
	}
	_, err = tokens.Token() // the closing bracket
	return node, err
}

// otherType matches the text that the encoder leaves unquoted, although YAML 1.1 takes it for something else.
var otherType = regexp.MustCompile(`^(?i:y|yes|n|no|on|off|<<|=|[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?)$`)

// textNode uses double quotes for text with unprintable characters, because escapes are valid only there.
func textNode(text string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	if otherType.MatchString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		node.Style = yaml.DoubleQuotedStyle
	}
	return node
}

// BytesText prints a byte count with a binary unit.
func BytesText(n int64) string { return phrase.Bytes(n) }

// MillisText prints a time stamp in milliseconds since the epoch, or "-" for none.
func MillisText(ms int64) string {
	if ms <= 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}

func OrDash(s string) string {
	return cmp.Or(s, "-")
}
