package properties

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// parseJSON reads a Kafka Connect connector: a flat object, or one with a "config" object.
func parseJSON(file, text string) ([]Property, error) {
	lineAt := func(offset int64) int { return 1 + strings.Count(text[:offset], "\n") }
	var syntax *json.SyntaxError
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); errors.As(err, &syntax) {
		return nil, &SyntaxError{File: file, Line: lineAt(syntax.Offset), Problem: "invalid JSON"}
	}
	if !strings.HasPrefix(strings.TrimSpace(text), "{") {
		return nil, &SyntaxError{File: file, Line: 1, Problem: "expected the JSON object of one connector"}
	}
	var object func(start int64) ([]Property, error)
	object = func(start int64) (props []Property, err error) {
		// The text is valid JSON, so decoding cannot fail.
		dec := json.NewDecoder(strings.NewReader(text[start:]))
		_, _ = dec.Token()
		for dec.More() {
			key, _ := dec.Token()
			p := Property{Key: fmt.Sprint(key), Line: lineAt(start + dec.InputOffset())}
			var raw json.RawMessage
			_ = dec.Decode(&raw)
			switch {
			case raw[0] == '{' && p.Key == "config" && start == 0:
				return object(dec.InputOffset() - int64(len(raw)))
			case raw[0] == '{', raw[0] == '[':
				err = errors.Join(err, &SyntaxError{File: file, Line: p.Line, Problem: fmt.Sprintf("%q must be a string, number or boolean", p.Key)})
			case !utf8.Valid(raw):
				err = errors.Join(err, &SyntaxError{File: file, Line: p.Line, Problem: ErrEncoding.Error()})
			case raw[0] == 'n':
				continue
			case raw[0] == '"':
				_ = json.Unmarshal(raw, &p.Value)
			default:
				p.Value = string(raw)
			}
			props = append(props, p)
		}
		return props, err
	}
	return object(0)
}
