package nodecmd

import (
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/operator/cli/cmdenv"
)

// ConfigCmd is `tidemark config …`.
type ConfigCmd struct {
	Keys configKeysCmd `cmd:"" help:"List node and topic settings with their defaults and descriptions."`
}

// configKeysCmd asks no node: it shows this program's own tables.
type configKeysCmd struct {
	Word   []string `arg:"" optional:"" help:"Only keys whose name or description has all of these words."`
	Topic  bool     `help:"Only topic settings."`
	Output string   `short:"o" help:"Output format: table, wide (with descriptions), json or yaml." enum:"table,wide,json,yaml" default:"table"`
}

func (c *configKeysCmd) Run(s cmdenv.Streams) error {
	keys := slices.DeleteFunc(config.Reference(), func(k config.Documented) bool {
		text := strings.ToLower(k.Name + " " + k.Doc)
		return c.Topic && !k.Topic || slices.ContainsFunc(c.Word, func(word string) bool { return !strings.Contains(text, strings.ToLower(word)) })
	})
	return cmdenv.Target{Output: c.Output}.Print(s.Out, keys, func() cmdenv.Table {
		out := cmdenv.Table{Columns: []string{"KEY", "SCOPE", "DEFAULT", "ALLOWED", "WHAT-IT-DOES"}, WideFrom: 4}
		for _, k := range keys {
			of := "node"
			if k.Topic {
				of = "topic"
			}
			out.Rows = append(out.Rows, []string{k.Name, of, cmdenv.OrDash(k.Default), k.Allowed, k.Doc})
		}
		return out
	})
}
