package cause

import "time"

// beginning is the tag of [Since].
type beginning time.Time

// Since notes that the fault which err describes has lasted since t, and keeps its text. err must not be nil.
func Since(err error, t time.Time) error { return Tag(err, beginning(t)) }

// SinceOf returns when the fault of err began, or the zero time if that is unknown. err may be nil.
func SinceOf(err error) time.Time { return time.Time(TagOf[beginning](err)) }
