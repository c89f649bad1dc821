package cmdenv

import (
	"bufio"
	"fmt"
	"strings"
)

// Confirm asks the operator to type want before something that can't be taken
// back. Off a terminal there is nobody to ask: --yes is needed.
func Confirm(s Streams, yes bool, warning, want string) error {
	if err := Askable(s, yes); err != nil || yes {
		return err
	}
	for line := range strings.SplitSeq(warning, "\n") {
		fmt.Fprint(s.Err, Wrap("", line))
	}
	fmt.Fprintf(s.Err, "Type %q to continue: ", want)
	line, err := bufio.NewReader(s.In).ReadString('\n')
	if strings.TrimSpace(line) != want {
		if err != nil {
			return fmt.Errorf("no confirmation: %w", err)
		}
		return fmt.Errorf("not confirmed: nothing was changed")
	}
	return nil
}

// Askable refuses what has to be confirmed where there is nobody to ask.
func Askable(s Streams, yes bool) error {
	if !yes && !s.InTerminal {
		return fmt.Errorf("%w: confirmation is required and standard input is not a terminal: add --yes to proceed, or --dry-run where the command has a preview", ErrUsage)
	}
	return nil
}
