// Slowest reads the output of go test -json. It prints what a plain go test would have printed, the ten slowest
// packages and tests, and the failed tests' errors once more. The caller takes the verdict from the exit code of go test.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
)

const (
	listed = 10
	// errorLines is how much of a test's errors is repeated.
	errorLines = 8
)

// event is a line of go test -json, as go doc test2json describes it.
type event struct {
	Action, Package, Test, Output, OutputType string
	Elapsed                                   float64
}

// report holds back a package's output until its result is known.
type report struct {
	out             io.Writer
	held            map[string][]event // by package
	packages, tests []event
	errors          map[string][]string // by package and test
}

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(in io.Reader, out io.Writer) error {
	r := report{out: out, held: map[string][]event{}, errors: map[string][]string{}}
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil {
			r.add(e)
		} else {
			fmt.Fprintf(out, "%s", line)
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	for name := range r.held { // go test was interrupted
		r.release(name)
	}
	r.list("packages", r.packages)
	r.list("tests", r.tests)
	r.repeatErrors()
	return nil
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		r.held[e.Package] = append(r.held[e.Package], e)
		if e.OutputType == "error" || e.OutputType == "error-continue" {
			name := e.Package + " " + e.Test
			r.errors[name] = append(r.errors[name], e.Output)
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.packages = append(r.packages, e)
			r.release(e.Package)
		} else {
			r.endTest(e)
		}
	}
}

// endTest drops the output of a test unless it has failed. A test that times out never ends, so its output stays.
func (r *report) endTest(e event) {
	if e.Action != "fail" {
		r.held[e.Package] = slices.DeleteFunc(r.held[e.Package], func(line event) bool { return line.Test == e.Test })
	}
	if !strings.Contains(e.Test, "/") {
		r.tests = append(r.tests, e)
	}
}

// release prints what is left of a package's output. The lines that name a running test stay, because the
// output of parallel tests is interleaved.
func (r *report) release(name string) {
	for _, e := range r.held[name] {
		if e.Output != "PASS\n" && !strings.HasPrefix(e.Output, "=== PAUSE") {
			fmt.Fprint(r.out, e.Output)
		}
	}
	delete(r.held, name)
}

func (r *report) list(what string, ended []event) {
	slices.SortStableFunc(ended, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	fmt.Fprintf(r.out, "\nThe slowest %s:\n", what)
	for _, e := range ended[:min(listed, len(ended))] {
		fmt.Fprintf(r.out, "%7.1f s  %s\n", e.Elapsed, strings.TrimSpace(e.Package+" "+e.Test))
	}
}

// repeatErrors ends the output with the errors, which the logs of a test's nodes would otherwise bury.
func (r *report) repeatErrors() {
	for _, name := range slices.Sorted(maps.Keys(r.errors)) {
		lines := r.errors[name]
		fmt.Fprintf(r.out, "\nFAIL %s\n%s", name, strings.Join(lines[:min(errorLines, len(lines))], ""))
	}
}
