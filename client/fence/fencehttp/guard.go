package fencehttp

import (
	"context"
	"fmt"
	"reflect"

	"github.com/stile-lock/stile/client/fence"
)

// Guard runs write unless the grant is stale, atomically with respect to the same
// key. It is a [*fence.Guard], a struct that embeds a Guard, or has one of these methods:
//
//	Do(ctx context.Context, grant fence.Grant, write func() error) error
//	Do(ctx context.Context, grant fence.Keyed, write func() error) error
//
// No Go interface matches both, so [Middleware.Wrap] checks the type.
type Guard any

type doFunc func(ctx context.Context, grant fence.Grant, write func() error) error

// doOf returns the method of a guard, nil if there is no guard.
func doOf(guard Guard) doFunc {
	if guard == nil {
		return nil
	}
	do := methodOf(guard)
	if do != nil {
		return do
	}
	do, unset := embeddedMethodOf(guard)
	if do == nil && !unset {
		panic(fmt.Sprintf("fencehttp: Middleware.Guard is a %T, which has no method Do(context.Context, fence.Grant, func() error) error", guard))
	}
	// As with a promoted method, the embedded field may be set or changed after Wrap.
	return func(ctx context.Context, grant fence.Grant, write func() error) error {
		do, _ := embeddedMethodOf(guard)
		if do == nil {
			panic(fmt.Sprintf("fencehttp: Middleware.Guard is a %T that embeds no guard: set the embedded field before the first request", guard))
		}
		return do(ctx, grant, write)
	}
}

// methodOf returns the guard's own method Do, or nil.
func methodOf(guard Guard) doFunc {
	switch g := guard.(type) {
	case interface {
		Do(context.Context, fence.Grant, func() error) error
	}:
		return g.Do
	case interface {
		Do(context.Context, fence.Keyed, func() error) error
	}:
		return func(ctx context.Context, grant fence.Grant, write func() error) error { return g.Do(ctx, grant, write) }
	}
	return nil
}

// embeddedMethodOf returns the method that Go would promote if Guard declared Do:
// that of the embedded field at the least depth. Without such a method, unset
// reports whether an embedded Guard is nil.
func embeddedMethodOf(guard Guard) (do doFunc, unset bool) {
	for queue := []reflect.Value{reflect.ValueOf(guard)}; len(queue) > 0; queue = queue[1:] {
		v := queue[0]
		if v.Kind() == reflect.Interface && v.CanInterface() {
			do = methodOf(v.Interface())
			if do != nil {
				return do, false
			}
			if v.IsNil() && v.Type() == reflect.TypeFor[Guard]() {
				unset = true
			}
			v = v.Elem()
		}
		v = reflect.Indirect(v)
		if v.Kind() != reflect.Struct {
			continue
		}
		for i := range v.NumField() {
			if v.Type().Field(i).Anonymous {
				queue = append(queue, v.Field(i))
			}
		}
	}
	return nil, unset
}
