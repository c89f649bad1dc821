// Package cmdenv is what every command shares: streams, the target node, output formats, prompts and exit errors.
package cmdenv
