package userimport

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"tidemark/internal/protocol/auth"
)

var (
	describedUser = regexp.MustCompile(`for user-principal '(.*)' are `)
	userNode      = regexp.MustCompile(`/config/users/([\w%.+-]+)(?:\s|$)`)
	scramConfig   = regexp.MustCompile(`(SCRAM-SHA-(?:256|512))(?:=|"\s*:\s*")salt=([^,]+),stored_key=([^,]+),server_key=([^,]+),iterations=(\d+)`)
)

// readZooKeeper reads the output of kafka-configs.sh --zookeeper --describe --entity-type users,
// or /config/users/NAME paths that are each followed by the node's JSON.
func (r *Result) readZooKeeper(path, text string) (errs error) {
	user := ""
	for i, line := range strings.Split(text, "\n") {
		if m := describedUser.FindStringSubmatch(line); m != nil {
			user = m[1]
		} else if m := userNode.FindStringSubmatch(line); m != nil {
			user, _ = url.QueryUnescape(m[1]) // a missing name is reported below
		}
		if err := r.addConfigs(user, line); err != nil {
			errs = errors.Join(errs, fmt.Errorf("%s:%d: %w", path, i+1, err))
		}
		if strings.Contains(line, "}") || describedUser.MatchString(line) {
			user = "" // never give one user the next one's credentials
		}
	}
	return errs
}

func (r *Result) addConfigs(user, line string) error {
	found := scramConfig.FindAllStringSubmatch(line, -1)
	if len(found) < max(strings.Count(line, "salt="), strings.Count(line, ",stored_key=")) {
		return errors.New("incomplete SCRAM credential; check that long lines were not wrapped")
	}
	for _, m := range found {
		if user == "" {
			return errors.New("SCRAM credential without a user; put its /config/users/NAME path before it")
		}
		iterations, err := strconv.ParseInt(m[5], 10, 32)
		decode := func(text string) []byte {
			b, decodeErr := base64.StdEncoding.DecodeString(text)
			err = errors.Join(err, decodeErr)
			return b
		}
		r.Credentials[ID{user, m[1]}] = auth.Credential{Salt: decode(m[2]), StoredKey: decode(m[3]), ServerKey: decode(m[4]), Iterations: int(iterations)}
		if err != nil {
			return fmt.Errorf("user %q: %w", user, err)
		}
	}
	return nil
}
