// Runs each kind of call (kinds.go) on two systems in turn, for calls.ts, and prints a line of JSON
// for each. A measurement is a fixed number of operations. Its CPU time counts from a system at rest
// until it is at rest again, so it includes the work that the system defers.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"math"
	"os"
	"regexp"
	"syscall"
	"time"
	"unsafe"
)

var (
	sidesJSON = flag.String("sides", "", "ours and theirs, as JSON")
	rows      = flag.String("rows", "", "a regular expression for calls-TRANSPORT-KIND")
	kindNames = flag.String("kinds", "", "a regular expression for KIND")
	seed      = flag.Int64("seed", 0, "varies keys, sizes and counts; 0: as the kinds state them")
	work      = flag.Float64("work", 1, "multiplies the operations of each kind")
	isListing = flag.Bool("list", false, "print the rows, and run nothing")
)

const (
	// A system is at rest once it uses at most restMargin of a core above idle, for restWindow.
	restWindow  = 250 * time.Millisecond
	restMargin  = 0.1
	restWaitMax = 10 * time.Second
	// The period of our dashboard's scrapes, which are the largest work at idle.
	idleWindow = 10 * time.Second
)

// A system under measurement. calls.ts gives the exported fields.
type side struct {
	URLs            []string
	CAFile, CertDir string
	Pids            []int
	// The key exchange that the client offers.
	Curve string
	// How long after a write the system may begin to flush it.
	FlushMs int

	// The last two call the gateway, by HTTP/1.1 and by HTTP/2.
	grpc, gateway, multiplexed *client
	// The share of a core that all its processes use at rest.
	idleShare float64
	// When its last write ended.
	writtenAt time.Time
	// The keys that the reading kinds share.
	shared *dataset
}

// What a side has used between two moments.
type usage struct {
	// Of each process, in the order of Pids.
	CPUSeconds []float64 `json:"cpuSeconds"`
	// The time over which CPUSeconds was counted.
	WindowSeconds float64 `json:"windowSeconds"`
	// The time until the last operation ended.
	Seconds    float64 `json:"seconds"`
	Operations int     `json:"operations"`
	Trouble    string  `json:"trouble,omitempty"`
}

// Reads each process's CPU clock, which has nanoseconds where /proc has hundredths of a second.
func (s *side) cpuSeconds() []float64 {
	seconds := make([]float64, len(s.Pids))
	for at, pid := range s.Pids {
		var now syscall.Timespec
		clock := ^pid<<3 | 2 // what clock_getcpuclockid(3) returns on Linux
		_, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&now)), 0)
		if errno != 0 {
			log.Fatalf("process %d has ended", pid)
		}
		seconds[at] = float64(now.Nano()) / 1e9
	}
	return seconds
}

func (s *side) usageOf(action func()) usage {
	before, start := s.cpuSeconds(), time.Now()
	action()
	used := s.cpuSeconds()
	for at := range used {
		used[at] -= before[at]
	}
	return usage{CPUSeconds: used, WindowSeconds: time.Since(start).Seconds()}
}

func (s *side) usageFor(window time.Duration) usage {
	return s.usageOf(func() { time.Sleep(window) })
}

func (u usage) coreShare() (share float64) {
	for _, seconds := range u.CPUSeconds {
		share += seconds / u.WindowSeconds
	}
	return share
}

// Waits for the flush of the last write, and then until the system is at rest.
func (s *side) settle() {
	time.Sleep(time.Until(s.writtenAt.Add(time.Duration(s.FlushMs) * time.Millisecond)))
	s.rest()
}

func (s *side) rest() {
	for start := time.Now(); time.Since(start) < restWaitMax; {
		if s.usageFor(restWindow).coreShare() <= s.idleShare+restMargin {
			return
		}
	}
}

func measureIdle(sides []*side) {
	idle := make([]usage, len(sides))
	each(len(sides), len(sides), func(at int) {
		sides[at].settle()
		idle[at] = sides[at].usageFor(time.Duration(float64(idleWindow) * math.Min(1, 2**work)))
		sides[at].idleShare = idle[at].coreShare()
	})
	report(map[string]any{"idle": idle})
}

// Measures a kind by each transport. Both sides prepare at once, to save time. Theirs is measured
// first, while ours waits for its flush.
func measureKind(sides []*side, k kind, transports []string) {
	rounds := make([][]*round, len(sides))
	each(len(sides), len(sides), func(at int) {
		for _, transport := range transports {
			r := newRound(sides[at], k, transport)
			r.used.Trouble = troubleOf(r.prepare)
			rounds[at] = append(rounds[at], r)
		}
	})
	for at := len(sides) - 1; at >= 0; at-- {
		sides[at].measure(rounds[at])
	}
	each(len(sides), len(sides), func(at int) {
		for _, r := range rounds[at] {
			r.used.Trouble += troubleOf(r.cleanUp)
		}
	})
	for at, transport := range transports {
		report(map[string]any{
			"row": rowName(k, transport), "work": k.work, "callers": k.callers,
			"isAim": k.traits&countsLargeRange != 0, "isResume": k.traits&resumes != 0,
			"sides": []usage{rounds[0][at].used, rounds[1][at].used},
		})
	}
}

// The rounds share the wait for the flush, and its CPU time in proportion to their operations.
func (s *side) measure(rounds []*round) {
	s.settle()
	var measured []*usage
	operations := 0
	for _, r := range rounds {
		if r.used.Trouble == "" {
			r.used = r.measure()
			measured = append(measured, &r.used)
			operations += r.count
		}
	}
	if rounds[0].kind.traits&writes == 0 {
		return
	}
	tail := s.usageOf(s.settle)
	for _, used := range measured {
		share := float64(used.Operations) / float64(operations)
		used.WindowSeconds += share * tail.WindowSeconds
		for at, seconds := range tail.CPUSeconds {
			used.CPUSeconds[at] += share * seconds
		}
	}
}

func (r *round) measure() usage {
	var trouble string
	var elapsed time.Duration
	used := r.side.usageOf(func() {
		start := time.Now()
		trouble = troubleOf(func() { r.run(r.warmUps, r.count) })
		elapsed = time.Since(start)
		r.side.rest()
	})
	used.Seconds, used.Operations, used.Trouble = elapsed.Seconds(), r.count, trouble
	return used
}

func report(line any) {
	check(json.NewEncoder(os.Stdout).Encode(line))
}

func rowName(k kind, transport string) string {
	return "calls-" + transport + "-" + k.name
}

func chosenTransports(k kind) (chosen []string) {
	for _, transport := range []string{"grpc", "gateway"} {
		isNamed := must(regexp.MatchString(*rows, rowName(k, transport))) && must(regexp.MatchString(*kindNames, k.name))
		if isNamed && (transport == "grpc" || k.traits&grpcOnly == 0) {
			chosen = append(chosen, transport)
		}
	}
	return chosen
}

func main() {
	flag.Parse()
	if *isListing {
		for _, k := range kinds {
			for _, transport := range chosenTransports(k) {
				report(map[string]any{"row": rowName(k, transport), "work": k.work})
			}
		}
		return
	}
	needsHistory := false
	for _, k := range kinds {
		needsHistory = needsHistory || k.traits&readsHistory != 0 && chosenTransports(k) != nil
	}
	var sides []*side
	check(json.Unmarshal([]byte(*sidesJSON), &sides))
	each(len(sides), len(sides), func(at int) {
		s := sides[at]
		s.grpc, s.gateway, s.multiplexed = connect(s, byGRPC), connect(s, byHTTP1), connect(s, byHTTP2)
		s.idleShare = restMargin // a guess, until it is measured
		s.shared = writeDataset(s, needsHistory)
	})
	measureIdle(sides)
	for _, k := range kinds {
		if transports := chosenTransports(k); transports != nil {
			measureKind(sides, k, transports)
		}
	}
	measureIdle(sides)
}
