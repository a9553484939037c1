//go:build acceptance

package simulation

import (
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestAStandstillEndsTheProgramWithTheStackOfItsCause(t *testing.T) {
	const variable = "QUORUMWISE_STAND_STILL"
	if os.Getenv(variable) != "" {
		maxStandstill = 300 * time.Millisecond
		Run(t, func(*testing.T, *Network) { sleepUnderAContendedMutex() })
	}
	self, err := os.Executable()
	check(t, err)
	child := exec.Command(self, "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
	child.Env = append(os.Environ(), variable+"=1")
	output, err := child.CombinedOutput()
	parts := strings.Split(string(output), "\n\n")
	if err == nil || len(parts) < 2 || !strings.Contains(parts[0], "stands still") || !strings.Contains(parts[1], "sync.(*Mutex).Lock") {
		t.Errorf("got %v, want the reason and then the goroutine that waits for the mutex:\n%s", err, output)
	}
}

func sleepUnderAContendedMutex() {
	var mu sync.Mutex
	mu.Lock()
	defer mu.Unlock()
	go mu.Lock()
	time.Sleep(time.Second)
}
