//go:build acceptance && linux

package pods

import (
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

var rollouts = flag.Int("rollouts", 10, "how often each test restarts the StatefulSet")

// maxRolloutStall is below what a lost write or a missed handover costs.
const maxRolloutStall = 2 * time.Second

// rolloutApplications has one client of ours on each route that we do not recommend. More would saturate two cores.
func rolloutApplications(writePause time.Duration) []*application {
	apps := append(applicationsOn(recommended),
		&application{entry: gateway, route: advertisedURLs},
		&application{entry: official, route: headless},
		&application{entry: library, route: headless})
	for _, a := range apps {
		a.flags = []string{"-pause=" + writePause.String()}
	}
	return apps
}

// testRollouts uses the shipped patches. It measures each route, and requires that the recommended route loses nothing.
func testRollouts(ns *namespace) {
	ns.startEtcd(ns.shimPatch())
	apps := ns.start(rolloutApplications(200 * time.Millisecond))
	ns.awaitRollout()
	for range *rollouts {
		ns.rollOut()
	}
	for a, outcome := range ns.outcomes("rollouts", apps) {
		isPromised := a.entry != official && a.route == recommended
		if isPromised && (len(outcome.Failures) > 0 || outcome.LongestStall > maxRolloutStall) {
			ns.t.Errorf("%v has %v: %q", a, outcome, outcome.Failures)
		}
	}
	if done, failed := ns.handovers(); done < *rollouts || len(failed) > 0 {
		ns.t.Errorf("want at least as many handovers as rollouts and no failure, got %d and %q", done, failed)
	}
	ns.expectNoFalseAlarm()
}

// testUnpacedRollouts outruns the DNS cache, first without shims and then with them. That can stall etcd itself, so calls
// may fail, but every client has to recover and none may blame its set-up.
func testUnpacedRollouts(ns *namespace) {
	ns.startEtcd()
	apps := ns.start(rolloutApplications(500 * time.Millisecond))
	rollOutRepeatedly := func(action string) {
		for range (*rollouts + 1) / 2 {
			ns.rollOut()
			time.Sleep(dnsCacheTime)
		}
		ns.outcomes(action, apps)
		ns.awaitWorking(apps)
	}
	rollOutRepeatedly("without shims")
	ns.patch(statefulSet, regexp.MustCompile(`minReadySeconds: \d+`).ReplaceAllString(ns.shimPatch(), ""))
	ns.awaitRollout()
	time.Sleep(dnsCacheTime)
	ns.awaitWorking(apps)
	rollOutRepeatedly("with shims")
	ns.handovers()
	ns.expectNoFalseAlarm()
}

// handovers counts and logs what the shims have said about their handovers.
func (ns *namespace) handovers() (done int, failed []string) {
	done, failed = len(ns.logged("handed over the leadership")), ns.logged("the leadership is not handed over")
	ns.t.Logf("%d handovers have succeeded, and %d have failed", done, len(failed))
	return done, failed
}

func (ns *namespace) expectNoFalseAlarm() {
	ns.expectSteadyApplications()
	ns.expectNoSetupWarning()
	for _, log := range ns.keepLogs() {
		if strings.HasSuffix(log, "_quorumshim_1.log") { // The kubelet numbers a container's runs from 0.
			ns.t.Errorf("a shim has been restarted, see %s", filepath.Base(log))
		}
	}
	for _, scraped := range []string{"quorumshim_build_info", "quorumwise_gateway_build_info", "quorumwise_client_member_state"} {
		if len(ns.seriesEverSeen(fmt.Sprintf("%s{namespace=%q}", scraped, ns.name))) == 0 {
			ns.t.Errorf("Prometheus has not scraped %s", scraped)
		}
	}
	ns.awaitPage(prometheusAPI+"rules", "EtcdMemberUnhealthy")
	for _, alert := range ns.seriesEverSeen(`ALERTS{alertstate="firing"}`) {
		ns.t.Errorf("an alert has fired: %s", alert)
	}
}

const prometheusAPI = "http://127.0.0.1:9090/api/v1/"

func (ns *namespace) seriesEverSeen(selector string) []json.RawMessage {
	type answer struct{ Data []json.RawMessage }
	return parseJSON[answer](ns.t, ns.run(curl(prometheusAPI+"series", "--data-urlencode", "match[]="+selector)...)).Data
}
