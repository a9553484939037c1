package compat

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/serviceconfig"
)

// parsingPolicy takes the place of the check's policy, and calls onParse for each channel.
type parsingPolicy struct {
	*observingPolicy
	onParse func()
}

func (p parsingPolicy) ParseConfig(json.RawMessage) (serviceconfig.LoadBalancingConfig, error) {
	p.onParse()
	return nil, nil
}

func expectBroken(t *testing.T, onParse func(), want ...Assumption) {
	balancer.Register(parsingPolicy{policy, onParse})
	defer balancer.Register(policy)
	synctest.Test(t, func(t *testing.T) {
		if got := checkAll(); !slices.Equal(got, want) {
			t.Errorf("these do not hold: %q, want %q", got, want)
		}
	})
}

func TestDialIsNotRecognizedIfNewLooksTheSame(t *testing.T) {
	expectBroken(t, func() { checkSawDial.Store(true) }, DialMakesItsChannel)
}

func TestChannelsOfTheApplicationDoNotDisturbTheCheck(t *testing.T) {
	expectBroken(t, func() {
		IsTargetedDial()
		ofApplication := make(chan bool)
		go func() { ofApplication <- IsTargetedDial() }()
		<-ofApplication
	})
}
