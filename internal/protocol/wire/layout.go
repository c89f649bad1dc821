package wire

import (
	"bytes"
	"fmt"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// layout is as much of a value's encoding as it takes to skip over it.
type layout struct {
	kind layoutKind
	// size is the width of a fixed value, or of the length prefix in a version that is not flexible.
	size int
	// parts are a struct's untagged fields, or the element of an array or nullable struct.
	parts []layout
}

type layoutKind int8

const (
	layoutFixed layoutKind = iota
	layoutBytes
	layoutArray
	layoutStruct
	layoutNullable
)

// layouts holds the layout of every version of Kafka's requests, each derived on first use.
var layouts = func() (all [len(apiByKey)][]func() *layout) {
	for _, api := range APIs() {
		for version := range api.Max + 1 {
			all[api.Key] = append(all[api.Key], sync.OnceValue(func() *layout {
				msg := NewRequest(api.Key)
				msg.SetVersion(version)
				l := deriveLayout(msg, reflect.ValueOf(msg).Elem())
				return &l
			}))
		}
	}
	return all
}()

// deriveLayout describes v, a part of msg, and fills it with a sample. kmsg publishes no schemas,
// but declares fields in wire order, and encoding msg shows which of them a version has.
func deriveLayout(msg kmsg.Request, v reflect.Value) layout {
	switch t := v.Type(); {
	case t.Kind() == reflect.String, t == reflect.TypeFor[*string]():
		return layout{kind: layoutBytes, size: 2}
	case t == reflect.TypeFor[[]byte]():
		return layout{kind: layoutBytes, size: 4}
	case t.Kind() == reflect.Slice:
		return layout{kind: layoutArray, size: 4, parts: []layout{deriveLayout(msg, v.Index(0))}}
	case t.Kind() == reflect.Pointer:
		return layout{kind: layoutNullable, parts: []layout{deriveLayout(msg, v.Elem())}}
	case t.Kind() != reflect.Struct:
		return layout{kind: layoutFixed, size: int(t.Size())}
	}
	l := layout{kind: layoutStruct}
	for i := range v.NumField() {
		field := v.Field(i)
		if field.Type() == reflect.TypeFor[kmsg.Tags]() || i == 0 && v.Addr().Interface() == any(msg) { // Version
			continue
		}
		before := msg.AppendTo(nil)
		growth := change(field)
		after := msg.AppendTo(nil)
		// A tagged field is left out while it has its default, so it grows the message by more.
		if !bytes.Equal(before, after) && (growth < 0 || len(after)-len(before) == growth) {
			l.parts = append(l.parts, deriveLayout(msg, field))
		}
	}
	return l
}

// change gives v a value other than its default. It returns the bytes by which that grows an
// untagged field, or -1 if that is unknown.
func change(v reflect.Value) (growth int) {
	setDefaults := func(v reflect.Value) {
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
	}
	switch {
	case v.CanInt():
		v.SetInt(v.Int() ^ 1)
	case v.CanUint():
		v.SetUint(v.Uint() ^ 1)
	case v.CanFloat():
		v.SetFloat(v.Float() + 1)
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.Kind() == reflect.Array:
		return change(v.Index(0))
	case v.Kind() == reflect.Struct:
		return change(v.Field(0))
	case v.Kind() == reflect.String:
		v.SetString(v.String() + "x")
		return 1
	case v.Type() == reflect.TypeFor[*string]():
		v.Set(reflect.ValueOf(kmsg.StringPtr("x")))
		return 1
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		setDefaults(v.Elem())
		return -1
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setDefaults(v.Index(0))
		return -1
	default:
		panic(fmt.Sprintf("no layout for %s", v.Type())) // the tests derive every layout
	}
	return 0
}
