package meta

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"strings"
)

// EntityConfigVersion is the version of EntityConfigRecord.
const EntityConfigVersion = 1

// Selector is one part of a quota's entity: absent (empty), DefaultEntity or Named.
type Selector string

// DefaultEntity selects every user or client id that has no quota of its own.
const DefaultEntity Selector = "*"

// Named selects one user or client id.
func Named(name string) Selector { return Selector("=" + name) }

// Name returns the name given to Named; false for other selectors.
func (s Selector) Name() (string, bool) { return strings.CutPrefix(string(s), "=") }

// Entity is what has configs: a group, or else the clients that a quota applies to.
type Entity struct {
	Group        string
	User, Client Selector
}

func compareEntity(a, b Entity) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.User, b.User), cmp.Compare(a.Client, b.Client))
}

// EntityConfigRecord holds a group's configs or an entity's quotas.
type EntityConfigRecord struct {
	V       int               `json:"v"`
	Configs map[string]string `json:"configs"`
	// Mirror names the mirror that copied the record and maintains it; empty if it was set here.
	Mirror string `json:"mirror,omitempty"`
}

// EntityConfig is the entry of an EntityConfigRecord.
type EntityConfig = Entry[Entity, EntityConfigRecord]

func (r *EntityConfigRecord) check() error {
	if len(r.Configs) == 0 {
		return errors.New("no configs")
	}
	return nil
}

// Encode writes the record in its current version.
func (r EntityConfigRecord) Encode() []byte { r.V = EntityConfigVersion; return encode(r) }

// DecodeEntityConfig reads the value of an entity's key.
func DecodeEntityConfig(key string, data []byte) (*EntityConfigRecord, error) {
	return decode[EntityConfigRecord](key, data, EntityConfigVersion)
}

// EntityConfig is the key of an EntityConfigRecord.
func (k Keys) EntityConfig(e Entity) string {
	text := base64.RawURLEncoding.EncodeToString
	return k.root + "configs/entities/" + text([]byte(e.Group)) + "." + text([]byte(e.User)) + "." + text([]byte(e.Client))
}

func parseEntityKey(key, arg string) (Key, error) {
	parts := strings.Split(arg, ".")
	for i, part := range parts {
		name, err := base64.RawURLEncoding.Strict().DecodeString(part)
		if err != nil || len(parts) != 3 {
			return Key{}, fmt.Errorf("%q: want <group>.<user>.<client id>, each in base64: %w", key, ErrKey)
		}
		parts[i] = string(name)
	}
	return Key{Kind: KeyEntityConfig, Entity: Entity{parts[0], Selector(parts[1]), Selector(parts[2])}}, nil
}

// EntityConfigEntry finds an entity's key. Its Record is nil if the value cannot be read.
func (i *Image) EntityConfigEntry(e Entity) (*EntityConfig, bool) { return i.entities.get(e) }

// ConfigsOf returns an entity's configs, which must not be modified.
func (i *Image) ConfigsOf(e Entity) map[string]string {
	if c, ok := i.entities.get(e); ok && c.Record != nil {
		return c.Record.Configs
	}
	return nil
}

// EntityConfigs iterates over quotas, then over group configs.
func (i *Image) EntityConfigs() iter.Seq[*EntityConfig] { return readable(i.entities) }

// HasEntityConfigs reports whether any quota or group config is set.
func (i *Image) HasEntityConfigs() bool { return i.entities.len() > 0 }

func (e Entity) summarize(r *EntityConfigRecord) string {
	if e.Group != "" {
		return fmt.Sprintf("group %q: %s", e.Group, summarizeMap(r.Configs))
	}
	return fmt.Sprintf("user %q, client id %q: %s", e.User, e.Client, summarizeMap(r.Configs))
}

// MutationQuota is stored and not enforced, so that a request which also sets other quotas succeeds.
const MutationQuota = "controller_mutation_rate"
