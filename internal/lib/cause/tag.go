package cause

import "errors"

// Tag attaches a value for programs to err, and keeps its text. err must not be nil.
func Tag[T any](err error, value T) error { return &tagged[T]{err, value} }

// TagOf returns the outermost value of type T that is attached to err, or the zero value. err may be nil.
func TagOf[T any](err error) (value T) {
	if e, ok := errors.AsType[*tagged[T]](err); ok {
		return e.value
	}
	return value
}

type tagged[T any] struct {
	error
	value T
}

func (e *tagged[T]) Unwrap() error { return e.error }
