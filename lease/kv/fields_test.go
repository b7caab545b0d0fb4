package kv

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A change that Same overlooks is never written to the member key.
func TestSameComparesEveryField(t *testing.T) {
	constant := []string{"Node", "Version"} // while a process has the key
	for name, m := range withEachField[Member]() {
		if !slices.Contains(constant, name) {
			assert.False(t, m.Same(Member{}), "Member.%s is missing from Member.Same", name)
		}
	}
}

// withEachField returns, by the name of each field, a T in which only that field is set.
func withEachField[T any]() map[string]T {
	all := map[string]T{}
	for field := range reflect.TypeFor[T]().Fields() {
		var one T
		reflect.ValueOf(&one).Elem().FieldByIndex(field.Index).Set(nonZero(field.Type))
		all[field.Name] = one
	}
	return all
}

func nonZero(of reflect.Type) reflect.Value {
	v := reflect.New(of).Elem()
	switch kind := of.Kind(); {
	case of == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0).UTC()))
	case kind == reflect.String:
		v.SetString("a")
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.Pointer:
		v.Set(nonZero(of.Elem()).Addr())
	case kind == reflect.Slice:
		v.Set(reflect.Append(v, nonZero(of.Elem())))
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(of))
		v.SetMapIndex(nonZero(of.Key()), nonZero(of.Elem()))
	case kind == reflect.Struct:
		v.Field(0).Set(nonZero(of.Field(0).Type))
	default:
		v.Set(reflect.ValueOf(1).Convert(of))
	}
	return v
}
