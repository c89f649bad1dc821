package console

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
)

const schemaPrefix = "#/components/schemas/"

// schema is the part of JSON Schema that the document uses.
type schema struct {
	Ref                  string             `json:"$ref,omitempty"`
	Type                 string             `json:"type,omitempty"`
	Format               string             `json:"format,omitempty"`
	Description          string             `json:"description,omitempty"`
	Enum                 []string           `json:"enum,omitempty"`
	AnyOf                []*schema          `json:"anyOf,omitempty"`
	PrefixItems          []*schema          `json:"prefixItems,omitempty"`
	Items                *schema            `json:"items,omitempty"`
	Required             []string           `json:"required,omitempty"`
	Properties           map[string]*schema `json:"properties,omitempty"`
	AdditionalProperties *schema            `json:"additionalProperties,omitempty"`
}

// tuples are the structs whose MarshalJSON writes their fields as an array.
var tuples = []reflect.Type{reflect.TypeFor[meta.LevelRange]()}

// generator describes what encoding/json writes for Go types.
type generator struct {
	t       *testing.T
	written map[string]*schema
	renamed map[reflect.Type]string
	types   map[string]reflect.Type
	schemas map[string]*schema
}

// generateSchemas returns a schema for each named struct in the bodies, with the descriptions and enums of written.
func generateSchemas(t *testing.T, written map[string]*schema) map[string]*schema {
	g := generator{t, written, map[reflect.Type]string{}, map[string]reflect.Type{}, map[string]*schema{}}
	for name, v := range renamedTypes {
		g.renamed[reflect.TypeOf(v)] = name
	}
	for typ := range g.renamed {
		g.of(typ)
	}
	for _, v := range bodyTypes {
		g.of(reflect.TypeOf(v))
	}
	return g.schemas
}

func (g *generator) of(typ reflect.Type) *schema {
	switch pointer := reflect.PointerTo(typ); {
	case slices.Contains(tuples, typ):
		s := &schema{Type: "array"}
		for field := range typ.Fields() {
			s.PrefixItems = append(s.PrefixItems, g.of(field.Type))
		}
		return s
	case typ == reflect.TypeFor[json.RawMessage]():
		return &schema{}
	case pointer.Implements(reflect.TypeFor[json.Marshaler]()):
		g.t.Fatalf("%v has its own MarshalJSON: describe it in generator.of", typ)
	case pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return &schema{Type: "string"}
	}
	return g.ofKind(typ)
}

func (g *generator) ofKind(typ reflect.Type) *schema {
	switch typ.Kind() {
	case reflect.Bool:
		return &schema{Type: "boolean"}
	case reflect.String:
		return &schema{Type: "string"}
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint8, reflect.Uint16:
		return &schema{Type: "integer", Format: "int32"}
	case reflect.Int, reflect.Int64, reflect.Uint32, reflect.Uint64:
		return &schema{Type: "integer", Format: "int64"}
	case reflect.Float32, reflect.Float64:
		return &schema{Type: "number"}
	case reflect.Interface:
		return &schema{}
	case reflect.Pointer:
		return g.of(typ.Elem())
	case reflect.Map:
		return &schema{Type: "object", AdditionalProperties: g.of(typ.Elem())}
	case reflect.Slice, reflect.Array:
		if typ.Kind() == reflect.Slice && typ.Elem().Kind() == reflect.Uint8 {
			return &schema{Type: "string", Format: "byte"}
		}
		return &schema{Type: "array", Items: g.of(typ.Elem())}
	case reflect.Struct:
		return g.reference(typ)
	}
	g.t.Fatalf("%v has no schema", typ)
	return nil
}

func (g *generator) nameOf(typ reflect.Type) string { return cmp.Or(g.renamed[typ], typ.Name()) }

// reference adds a struct's schema, unless it is there already.
func (g *generator) reference(typ reflect.Type) *schema {
	name := g.nameOf(typ)
	other, known := g.types[name]
	if name == "" || known && other != typ {
		g.t.Errorf("%v needs a name of its own in renamedTypes: %q is that of %v", typ, name, other)
	}
	if !known {
		g.types[name] = typ
		s := &schema{Type: "object", Properties: map[string]*schema{}}
		g.addFields(s, typ)
		s.annotate(g.written[name])
		g.schemas[name] = s
	}
	return &schema{Ref: schemaPrefix + name}
}

// addFields adds a struct's fields to s. Those that are never omitted are required.
func (g *generator) addFields(s *schema, typ reflect.Type) {
	var embedded []reflect.Type
	for field := range typ.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous && name == "" {
			embedded = append(embedded, field.Type)
			continue
		}
		if name == "-" || !field.IsExported() {
			continue
		}
		name = cmp.Or(name, field.Name)
		if s.Properties[name] != nil {
			continue // a field of the embedding struct hides it
		}
		property := g.of(field.Type)
		if strings.Contains(options, "string") {
			property = &schema{Type: "string"}
		}
		if !strings.Contains(options, "omit") {
			s.Required = append(s.Required, name)
			if field.Type.Kind() == reflect.Pointer {
				property = &schema{AnyOf: []*schema{property, {Type: "null"}}}
			}
		}
		s.Properties[name] = property
	}
	for _, inner := range embedded {
		g.addFields(s, inner)
	}
}

// annotate copies what a Go type does not say: the descriptions and enums.
func (s *schema) annotate(written *schema) {
	if s == nil || written == nil {
		return
	}
	s.Description = written.Description
	s.Enum = written.Enum
	s.Items.annotate(written.Items)
	s.AdditionalProperties.annotate(written.AdditionalProperties)
	for name, property := range s.Properties {
		property.annotate(written.Properties[name])
	}
}
