package meridian

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// durations replaces texts such as "30s" by nanoseconds wherever a type has a [time.Duration]. [encoding/json] reads only those.
type durations struct {
	count   int
	problem *InvalidDocument
}

// convert returns the converted part of a document. Objects and lists are changed in place.
func (d *durations) convert(path string, found any, of reflect.Type) any {
	if of == reflect.TypeFor[time.Duration]() {
		return d.convertOne(path, found)
	}
	if readsItself(of) {
		return found
	}
	members, _ := found.(map[string]any)
	switch of.Kind() {
	case reflect.Pointer:
		if found != nil {
			return d.convert(path, found, of.Elem())
		}
	case reflect.Slice, reflect.Array:
		items, _ := found.([]any)
		for at, item := range items {
			items[at] = d.convert(fmt.Sprintf("%s/%d", path, at), item, of.Elem())
		}
	case reflect.Map:
		for name, member := range members {
			members[name] = d.convert(path+"/"+escape(name), member, of.Elem())
		}
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(of) {
			tag, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			name := memberName(members, cmp.Or(tag, field.Name))
			if member, exists := members[name]; exists && field.IsExported() && !strings.Contains(options, "string") {
				members[name] = d.convert(path+"/"+escape(name), member, field.Type)
			}
		}
	}
	return found
}

func (d *durations) convertOne(path string, found any) any {
	switch found := found.(type) {
	case string:
		if duration, err := time.ParseDuration(found); err == nil {
			d.count++
			return json.Number(fmt.Sprint(duration.Nanoseconds()))
		}
	case json.Number:
		// Documents can have nanoseconds, but a small number was meant as seconds or milliseconds.
		if number, err := found.Int64(); err == nil && (number <= 0 || time.Duration(number) >= time.Millisecond) {
			return found
		}
	case nil:
		return nil
	}
	d.problem = &InvalidDocument{Path: path, Reason: `expected a duration with its unit, such as "30s"`, isPublic: true}
	return found
}
