package gateway

import (
	"fmt"
	"strings"
	"testing"
)

func TestConnectionLimitFitsTheDescriptorLimit(t *testing.T) {
	for _, tt := range []struct {
		wanted, descriptors int
		want                string
	}{
		{0, 1024, "448 <nil>"},
		{0, 64, "8 <nil>"},
		{448, 1024, "448 <nil>"},
		{449, 1024, "0 --max-connections 449: the limit of 1024 open files allows 448"},
		{-1, 1024, "0 --max-connections -1: want a positive number"},
		{0, 20, "0 the limit of 20 open files leaves no room"},
	} {
		if got := fmt.Sprint(connectionLimit(tt.wanted, tt.descriptors)); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%d connections, %d descriptors: got %s, want %s", tt.wanted, tt.descriptors, got, tt.want)
		}
	}
}
