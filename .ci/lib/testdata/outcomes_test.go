// These tests give the step "lint" one of each outcome.
package outcomes

import "testing"

func TestPasses(t *testing.T)       { t.Run("case", func(*testing.T) {}) }
func TestSkips(t *testing.T)        { t.SkipNow() }
func TestSubtestsSkip(t *testing.T) { t.Run("case", (*testing.T).SkipNow) }
func TestFails(t *testing.T)        { t.Fail() }
