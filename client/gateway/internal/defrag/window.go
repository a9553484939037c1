package defrag

import "time"

// repeatWindow is how long after a successful Defragment another one is taken for the next step of the same job. It
// allows for jobs that pause between members.
const repeatWindow = 5 * time.Minute

// window is the time in which a Defragment is refused. It opens when one has succeeded and not when it began, because a
// large database can take longer than repeatWindow. The zero value refuses nothing.
type window struct{ end time.Time }

func (w *window) noteSuccess(now time.Time) { w.end = now.Add(repeatWindow) }

func (w *window) refuses(now time.Time) bool { return now.Before(w.end) }
