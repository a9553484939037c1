package cluster

import (
	"fmt"
	"strings"
)

// shape applies the bandwidth limit and the packet loss of a fault. It runs no tool for what has not
// changed, so that other faults work on kernels without traffic control.
func (h *hosts) shape(sender, receiver host, f Fault) error {
	h.shaping.Lock()
	defer h.shaping.Unlock()
	d := direction{sender.addr, receiver.addr}
	old := h.faults[d]
	wasLimited := len(h.bandwidthRules(sender)) > 0
	h.faults[d] = f
	if f.Loss != old.Loss {
		if err := receiver.filter(h.lossRules(receiver)); err != nil {
			return err
		}
	}
	if f.BitsPerSecond == old.BitsPerSecond {
		return nil
	}
	rules := h.bandwidthRules(sender)
	if wasLimited {
		rules = "qdisc del dev eth0 root\n" + rules
	}
	return run(rules, "tc", "-n", sender.namespace, "-batch", "-")
}

// lossRules replace the rules by which nftables drops random packets as they arrive.
func (h *hosts) lossRules(receiver host) string {
	const scale = 1_000_000
	var rules strings.Builder
	rules.WriteString("flush chain ip faults loss; ")
	for d, f := range h.faults {
		if d.to == receiver.addr && f.Loss > 0 {
			fmt.Fprintf(&rules, "add rule ip faults loss ip saddr %s numgen random mod %d < %d drop; ", d.from, scale, int(f.Loss*scale))
		}
	}
	return rules.String()
}

// bandwidthRules are the tc commands that give each limited destination a queue of 100 ms.
func (h *hosts) bandwidthRules(sender host) string {
	var rules strings.Builder
	class := 0
	for d, f := range h.faults {
		if d.from != sender.addr || f.BitsPerSecond == 0 {
			continue
		}
		if class++; class == 1 {
			rules.WriteString("qdisc add dev eth0 root handle 1: htb\n")
		}
		// HTB only sorts by destination. TBF limits the rate, because it splits bulk segments.
		fmt.Fprintf(&rules, "class add dev eth0 parent 1: classid 1:%x htb rate 100gbit quantum 65536\n", class)
		fmt.Fprintf(&rules, "qdisc add dev eth0 parent 1:%x tbf rate %dbit burst 4k latency 100ms\n", class, f.BitsPerSecond)
		fmt.Fprintf(&rules, "filter add dev eth0 parent 1: protocol ip u32 match ip dst %s flowid 1:%x\n", d.to, class)
	}
	return rules.String()
}
