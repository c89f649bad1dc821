package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/source"
)

// PropertiesText is the content of a client properties file.
type PropertiesText struct {
	Text string `json:"text"`
}

// ClientProperties are what a request's adminConfig takes.
type ClientProperties struct {
	Properties map[string]string `json:"properties"`
	// Warnings name the keys that have no effect.
	Warnings []string `json:"warnings,omitempty"`
}

// clientProperties reads pasted properties as the CLI reads a file. Config providers are not
// resolved, because they would read this node's files and environment.
func (s *Server) clientProperties(r *http.Request) (any, error) {
	const name = "client properties"
	var in PropertiesText
	if err := readJSON(r, &in); err != nil {
		return nil, err
	}
	props, err := properties.Parse(name, in.Text)
	file := source.NewClientFile(name, props, properties.Providers{})
	if err = cmp.Or(err, file.Err()); err == nil && len(props) > 0 && len(file.Props) == 0 {
		err = errors.New("none of the client properties has an effect; for a listener without security, set security.protocol=PLAINTEXT")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errInput, err)
	}
	return ClientProperties{Properties: file.Props, Warnings: file.Warnings}, nil
}
