package cmdenv

import (
	"encoding/json"
	"io"
	"time"

	"gopkg.in/yaml.v3"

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
	var node yaml.Node
	if err := yaml.Unmarshal(b, &node); err != nil {
		return err
	}
	blockStyle(&node)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	defer enc.Close()
	return enc.Encode(&node)
}

// blockStyle turns JSON's flow style and quotes into plain YAML.
func blockStyle(n *yaml.Node) {
	n.Style &^= yaml.FlowStyle
	if n.Kind == yaml.ScalarNode && n.Tag == "!!str" {
		n.Style = 0
	}
	for _, c := range n.Content {
		blockStyle(c)
	}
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
	if s == "" {
		return "-"
	}
	return s
}
