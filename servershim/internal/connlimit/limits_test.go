package connlimit

import "testing"

func TestLimitsFitTheDescriptors(t *testing.T) {
	for _, tt := range []struct {
		wanted, descriptors int
		want                Limits // zero: an error
	}{
		{0, 64, Limits{8, 8}},
		{0, 1024, Limits{848, 128}},
		{0, 1 << 20, Limits{10_000, 512}},
		{100, 1024, Limits{100, 128}},
		{849, 1024, Limits{}},
		{0, 63, Limits{}},
	} {
		if got, err := Fit(tt.wanted, tt.descriptors); got != tt.want || (err != nil) != (tt.want == Limits{}) {
			t.Errorf("Fit(%d, %d) = %v, %v; want %v", tt.wanted, tt.descriptors, got, err, tt.want)
		}
	}
}
