package mirrorcmd

import (
	"strings"

	"tidemark/internal/protocol/source"
)

// command is a tidemark command for the operator to paste into a shell.
type command []string

func commandLine(words ...string) command { return append(command{"tidemark"}, words...) }

// flag adds the flag once for each value that is not empty.
func (c command) flag(name string, values ...string) command {
	for _, value := range values {
		if strings.HasPrefix(value, "-") {
			c = append(c, name+"="+value)
		} else if value != "" {
			c = append(c, name, value)
		}
	}
	return c
}

func (c command) toggle(name string, on bool) command {
	if !on {
		return c
	}
	return append(c, name)
}

func (c command) String() string {
	words := make([]string, len(c))
	for i, word := range c {
		words[i] = source.ShellWord(word)
	}
	return strings.Join(words, " ")
}
